// Runs an action of the user and shows its outcome.
import { PaxmeshError } from '@paxmesh/client';
import { signal } from '@preact/signals';
import { useEffect, useRef, useState } from 'preact/hooks';
import { timeOfDay } from './format.js';
import { addressOf } from './server.js';

const DOUBT = 'It might have worked anyway, so check before you try again.';

export class Task {
  readonly isRunning = signal(false);
  readonly outcome = signal<{ readonly text: string; readonly error: unknown } | null>(null);
  /** Where the outcome is shown, if the task has several places. */
  readonly place = signal('');

  /**
   * `work` returns what it has done, such as "Saved", or null. That's shown with the time, so it stays true whatever happens
   * afterwards. Returns false after an error.
   */
  async run(work: () => Promise<string | null>, place = ''): Promise<boolean> {
    this.isRunning.value = true;
    this.outcome.value = null;
    this.place.value = place;
    try {
      const text = await work();
      if (text !== null) this.outcome.value = { text: `${timeOfDay(new Date())} · ${sentence(text)}`, error: null };
      return true;
    } catch (error) {
      this.outcome.value = { text: sentence(messageOf(error)), error };
      return false;
    } finally {
      this.isRunning.value = false;
    }
  }
}

export function useTask(): Task {
  return useState(() => new Task())[0];
}

export function Outcome({ task, place = '' }: { readonly task: Task; readonly place?: string }) {
  const outcome = task.place.value === place ? task.outcome.value : null;
  const element = useRef<HTMLParagraphElement>(null);
  useEffect(() => void element.current?.scrollIntoView({ block: 'nearest' }), [outcome]);
  if (outcome === null) return null;
  return (
    <p ref={element} class={`outcome ${outcome.error === null ? 'success' : 'error'}`} role="status">
      {outcome.text} <Help error={outcome.error} />
    </p>
  );
}

/** Links to the node's page about errors with this code. */
function Help({ error }: { readonly error: unknown }) {
  // An error without a status was not sent by a node.
  if (!(error instanceof PaxmeshError) || error.status === null) return null;
  return (
    <a href={addressOf(`/v1/errors#${error.code}`)} target="_blank" rel="noreferrer">
      What to do
    </a>
  );
}

/** Says what went wrong, and whether a write might still have happened. */
export function messageOf(error: unknown): string {
  if (!(error instanceof PaxmeshError)) return error instanceof Error ? error.message : String(error);
  const { message } = error.cause instanceof PaxmeshError ? error.cause : error;
  return error.outcome === 'unknown' ? `${sentence(message)} ${DOUBT}` : message;
}

export const capitalized = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);

/** Capitalizes a warning's summary, and keeps a number on the same line as its unit of time. */
export const headline = (summary: string): string =>
  capitalized(summary).replace(/(\d) (s|min|h) ago$/, '$1\u00a0$2 ago');

/** Adds a capital letter and a full stop, which messages of the API do not have. */
export function sentence(text: string): string {
  return `${capitalized(text)}${/[.?!]$/.test(text) ? '' : '.'}`;
}

export function Failure({ text }: { readonly text: string | null }) {
  if (text === null) return null;
  return (
    <p class="error note" role="alert">
      {sentence(text)}
    </p>
  );
}

interface ConfirmProps {
  /** Text of the first button, without the dots. */
  readonly label: string;
  /** Text of the button that confirms the action. */
  readonly confirm: string;
  readonly isDisabled: boolean;
  readonly onConfirm: () => Promise<unknown>;
}

/** A button whose action must be confirmed. A second click at the same place cancels it. */
export function Confirm({ label, confirm, isDisabled, onConfirm }: ConfirmProps) {
  const [isAsking, setIsAsking] = useState(false);
  return (
    <span class="row end confirm">
      {isAsking && (
        <button
          type="button"
          class="danger"
          disabled={isDisabled}
          onClick={() => onConfirm().then(() => setIsAsking(false))}
        >
          {confirm}
        </button>
      )}
      <button type="button" disabled={isDisabled} onClick={() => setIsAsking(!isAsking)}>
        {isAsking ? 'Cancel' : `${label} …`}
      </button>
    </span>
  );
}
