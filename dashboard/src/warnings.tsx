// Shows the warnings that `paxmesh status` prints, and whether the page still has contact with the cluster.
import type { ComponentChildren } from 'preact';
import { named, quorumWarning, reportBy, type Warning } from '#health';
import { hrefTo } from './address.js';
import { cluster, contact, groups, polledCluster } from './cluster.js';
import { timeOfDay } from './format.js';
import { group } from './server.js';
import { capitalized, headline, sentence } from './task.js';

export const TONES = { error: 'bad', warning: 'fair', notice: '' } as const;

function hrefOf({ subject, groups: [first] }: Warning): string {
  const name = groups.value.length > 1 ? first : undefined;
  if (subject.kind === 'cluster') return hrefTo(['cluster'], name);
  return hrefTo(['state', `${subject.kind}s`, ...(subject.kind === 'consumer' ? [] : [subject.name])], name);
}

export function WarningList({ warnings }: { readonly warnings: readonly Warning[] }) {
  return (
    <ul class="warnings">
      {warnings.map((warning, index) => (
        <li key={`${index} ${hrefOf(warning)}`}>
          <i class={`dot ${TONES[warning.severity]}`} />
          <div>
            <p>
              <a class={warning.severity === 'error' ? 'error' : ''} href={hrefOf(warning)}>
                {headline(warning.summary)}
              </a>{' '}
              {groups.value.length > 1 && warning.groups.length > 0 && (
                <span class="tag">{named('group', warning.groups)}</span>
              )}
            </p>
            <Explanation warning={warning} />
          </div>
        </li>
      ))}
    </ul>
  );
}

export function Explanation({ warning: { cause, advice } }: { readonly warning: Warning }) {
  return (
    <>
      {cause !== undefined && <p class="cause">{cause}</p>}
      {advice.length > 0 && (
        <p class="muted">
          {advice.map(({ text, command }) =>
            command === undefined ? (
              `${sentence(text)} `
            ) : (
              <>
                {capitalized(text)}: <code class="command">{command}</code>{' '}
              </>
            ),
          )}
        </p>
      )}
    </>
  );
}

interface VerdictProps {
  /** What's known to be wrong, the worst first. */
  readonly warnings: readonly Warning[];
  /** False while there might be more warnings. */
  readonly isComplete?: boolean;
  readonly title: string;
  readonly children: ComponentChildren;
}

/** The heading of a page about health, which gives way to the state of the contact while that isn't current. */
export function Verdict({ warnings, isComplete = true, title, children }: VerdictProps) {
  const isLost = contact.value === 'lost';
  const tone = TONES[warnings[0]?.severity ?? 'notice'];
  const isKnown = contact.value === 'current' && (isComplete || tone !== '');
  return (
    <>
      <h2>
        <i class={`dot ${isLost ? 'bad' : isKnown ? tone || 'good' : ''}`} />{' '}
        {isLost ? LOST : isKnown ? capitalized(title) : 'Waiting for an answer …'}
      </h2>
      {isLost ? (
        <p class="muted">
          <LastContact />
        </p>
      ) : (
        <div class={isKnown ? '' : 'stale'}>{children}</div>
      )}
    </>
  );
}

const LOST = 'Lost contact with the cluster';

function LastContact() {
  const { failure, readAt } = polledCluster;
  return (
    <>
      {sentence(failure.value ?? '')} {readAt.value !== null && `Everything here is from ${timeOfDay(readAt.value)}.`}{' '}
      This page keeps trying.
    </>
  );
}

/** Says above a page without a verdict why its contents might be out of date. */
export function OutdatedPage() {
  const { servedBy } = cluster.value;
  const isStopped = quorumWarning(cluster.value, group.value)?.severity === 'error';
  const failed = reportBy(cluster.value, servedBy ?? '', group.value)?.checks.find(({ ok }) => !ok);
  if (contact.value !== 'lost' && !isStopped && failed === undefined) return null;
  return (
    <p class="banner" role="alert">
      {contact.value === 'lost' ? (
        <>
          <b>{LOST}.</b> <LastContact />
        </>
      ) : (
        <>
          <b>{isStopped ? 'Writes have stopped.' : `Node ${servedBy} is not ready.`}</b> This page reads from{' '}
          {isStopped ? `node ${servedBy}` : 'it'}, so it might be out of date. <a href={hrefTo(['cluster'])}>See why</a>
        </>
      )}
    </p>
  );
}
