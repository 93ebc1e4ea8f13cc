// The master and the members of a group, once or after each change.

import { isTransient, newHistory } from './errors.js';
import { frames } from './event-stream.js';
import { jsonIn } from './exchange.js';
import { checkOptions } from './options.js';
import type { Requests } from './requests.js';
import type { Master, Members } from './types.js';
import { WATCH_OPTIONS, type WatchOptions } from './watch.js';

interface States {
  readonly master: Master;
  readonly members: Members;
}

/** Returns a text that differs after each change that a watch reports. */
export const VERSIONS: { readonly [Name in keyof States]: (state: States[Name]) => string } = {
  master: ({ node, version, self }) => `${node} ${version} ${self}`,
  members: ({ gid, version }) => `${gid} ${version}`,
};

export async function readState<Name extends keyof States>(requests: Requests, name: Name): Promise<States[Name]> {
  return jsonIn(await requests.send({ method: 'GET', path: `/${name}`, isUntimed: true }));
}

export async function* watchState<Name extends keyof States>(
  requests: Requests,
  name: Name,
  options: WatchOptions = {},
): AsyncGenerator<States[Name], void> {
  checkOptions(options, WATCH_OPTIONS);
  // The feed hides the values of this machine, so only events arrive.
  const request = () => ({ method: 'GET', path: '/events', query: { machines: '$master' }, ...options }) as const;
  let last: string | undefined;
  for (;;) {
    try {
      for await (const { type } of frames<{ readonly type: string }>(requests, `the watch of the ${name}`, request)) {
        // A new connection may have missed a change.
        if (type !== name && type !== 'hello') continue;
        const state = await readState(requests, name);
        if (VERSIONS[name](state) !== last) yield state;
        last = VERSIONS[name](state);
      }
      return;
    } catch (error) {
      if (newHistory(error) === null && !(isTransient(error) && requests.nodes.hasAnswered)) throw error;
    }
  }
}
