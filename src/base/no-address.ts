/** The placeholder address of a single-node cluster inside an app, which no peer has to reach. */
export const NOWHERE = 'http://127.0.0.1';
