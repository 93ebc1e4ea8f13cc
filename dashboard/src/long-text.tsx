import { count } from './format.js';

/** Browsers take seconds to show a longer text. */
const CHARS_MAX = 100_000;

export function LongText({ text }: { readonly text: string }) {
  const rest = text.length - CHARS_MAX;
  return (
    <>
      <pre>{text.slice(0, CHARS_MAX)}</pre>
      {rest > 0 && <p class="muted">… and {count(rest)} more characters.</p>}
    </>
  );
}
