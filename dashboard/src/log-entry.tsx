// One instance on the Log page, with the steps until it was applied.
import type { Signal } from '@preact/signals';
import { isAdmin, type RoundView } from './cluster.js';
import { bytes, count, duration, moment } from './format.js';
import type { Instance } from './log-pages.js';
import { Metadata, Preview, Refusal, refusalOf, StreamLink, textOf } from './log-values.js';
import { LongText } from './long-text.js';

interface EntryProps {
  readonly instance: Instance;
  /** undefined while its steps are not known. */
  readonly round: RoundView | undefined;
  /** The instance whose details are shown. */
  readonly opened: Signal<number | null>;
}

/** Is drawn again only when one of its properties is another object, because there are hundreds of them. */
export function Entry({ instance, round, opened }: EntryProps) {
  const { instanceId, values } = instance;
  const isOpen = opened.value === instanceId;
  const [first, ...others] = values;
  const refused = others.filter((value) => refusalOf(value) !== null).length;
  const toggle = () => (opened.value = isOpen ? null : instanceId);
  return (
    <>
      <tr class={isOpen ? 'open' : ''} onClick={toggle}>
        <th scope="row" class="number">
          <button type="button" class="plain" aria-expanded={isOpen}>
            {count(instanceId)}
          </button>
        </th>
        <td class="wide muted" title={instance.time ?? ''}>
          {moment(instance.time)}
        </td>
        <td class="wide muted">{first?.machine}</td>
        <td>
          {others.length > 0 && (
            <span class={`tag others ${refused > 0 ? 'fair' : ''}`}>
              +{count(others.length)}
              {refused > 0 && <span class="wide">, {count(refused)} not applied</span>}
            </span>
          )}
          <div class="preview">{first !== undefined && <Preview value={first} />}</div>
        </td>
        <td class="wide">{round !== undefined && <Timing round={round} />}</td>
      </tr>
      {isOpen && (
        <tr class="details">
          <td colspan={5}>
            {round !== undefined ? (
              <Steps round={round} />
            ) : (
              isAdmin.value && (
                <p class="muted">Its steps are unknown, because this page only records some while it is open.</p>
              )
            )}
            {values.map((value) => (
              <div key={`${value.index} ${value.stream} ${value.revision}`}>
                <p class="muted">
                  {value.stream === undefined ? (
                    value.machine
                  ) : (
                    <>
                      <StreamLink name={value.stream} />, revision {value.revision}
                    </>
                  )}
                  , index {value.index}, {value.deleted ? 'deleted' : value.encoding}
                </p>
                <Refusal value={value} />
                {!value.deleted && <LongText text={textOf(value, 2)} />}
                <Metadata value={value} />
              </div>
            ))}
            <p class="muted small">Checksum of the log up to here: {instance.checksum}</p>
          </td>
        </tr>
      )}
    </>
  );
}

const PHASES = ['queued', 'agreed', 'applied'] as const;

export function Legend() {
  return (
    <ul class="legend">
      {PHASES.map((phase) => (
        <li key={phase} class={phase}>
          {phase}
        </li>
      ))}
    </ul>
  );
}

function partsOf({ proposedMs, chosenMs, appliedMs }: RoundView): readonly number[] {
  return [proposedMs, chosenMs - proposedMs, appliedMs - chosenMs];
}

/** Widths grow with the logarithm, so that 1 ms and 100 ms both fit. */
function Timing({ round }: { readonly round: RoundView }) {
  const share = Math.min(1, Math.log10(1 + round.appliedMs) / 2.5);
  const parts = partsOf(round);
  let x = 0;
  return (
    <span class="timing">
      <svg viewBox="0 0 100 6" preserveAspectRatio="none" aria-hidden="true">
        {parts.map((ms, index) => {
          const width = (100 * share * ms) / Math.max(0.001, round.appliedMs);
          const from = x;
          x += width;
          return <rect key={PHASES[index]} x={from} width={width} height="6" class={PHASES[index] ?? ''} />;
        })}
      </svg>
      {duration(round.appliedMs)}
    </span>
  );
}

function Steps({ round }: { readonly round: RoundView }) {
  const own = round.votes.find(({ node, phase }) => node === round.node && phase === 'accepted');
  const steps: readonly (readonly [string, number])[] = [
    [`received by ${round.node}`, 0],
    [`proposed, ${bytes(round.bytes)}`, round.proposedMs],
    ...round.votes
      .filter((vote) => vote !== own)
      .map(
        ({ node, phase, ms }) =>
          [phase === 'promised' ? `${node} has promised` : `${node} has it on disk`, ms] as const,
      ),
    ...(own === undefined ? [] : [[`${round.node} has it on disk`, own.ms] as const]),
    ['chosen: a majority has it', round.chosenMs],
    [`applied by ${round.node}`, round.appliedMs],
  ];
  return (
    <ol class="steps">
      {steps
        .toSorted(([, a], [, b]) => a - b)
        .map(([word, ms]) => (
          <li key={word}>
            <span class="number">{duration(ms)}</span> {word}
          </li>
        ))}
    </ol>
  );
}
