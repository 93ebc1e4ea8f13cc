/**
 * `paxmesh dev` sets this variable to 1 for its nodes, so that they need no token on 127.0.0.1. Unlike with --insecure, they still
 * refuse requests that came through a proxy. It isn't a setting, and builds that don't know it ignore it.
 */
export const DEV_NODE = '_PAXMESH_DEV_NODE';
