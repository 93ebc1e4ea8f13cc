import type { MemberView } from '../engine/views.js';
import { memberAddress } from '../health/words.js';

/** Returns a member as one line for people. */
export function memberLine(member: MemberView): string {
  const { id, url, role, live, lastChosen, needsReadmission, replaces, missingBytes = 0 } = member;
  const state = live ? 'up' : 'down';
  const note =
    (role === 'standby' && replaces ? `  replaces ${replaces}` : '') +
    (needsReadmission ? '  needs readmission' : '') +
    (missingBytes > 0 ? `  ${Math.ceil(missingBytes / 2 ** 20)} MB of values left to copy` : '');
  return `  ${id.padEnd(8)} ${role.padEnd(8)} ${state.padEnd(4)} ${memberAddress(url)}  ${lastChosen ?? '-'}${note}`;
}
