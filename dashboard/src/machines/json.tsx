// Shows JSON with colors. It works on the text, which can be the beginning of a longer value.
import type { ComponentChildren } from 'preact';

/** A value such as a Date, the name of a member, a string, or another scalar. */
const TOKEN =
  /\{"\$":"(Date|bigint|number)","v":"([^"\\]*)"\}|"((?:[^"\\]|\\.)*)":|("(?:[^"\\]|\\.)*"?)|(-?\d[\d.e+-]*|true|false|null)|,(?!\n)/g;
/** A value such as a Date, as JSON.stringify indents it. */
const INDENTED_LEAF = /\{\n *"\$": ("\w+"),\n *"v": ("[^"\\]*")\n *\}/g;
const IDENTIFIER = /^[\w$]+$/;
/** A browser takes too long for more elements, so the rest has no colors. */
const TOKENS_MAX = 3000;

/** With `isBrief`, it's written for reading only, with fewer quotes. */
export function Json({ text, isBrief = false }: { readonly text: string; readonly isBrief?: boolean }) {
  const parts: ComponentChildren[] = [];
  let end = 0;
  for (const { 0: token, 1: type, 2: leaf, 3: name, 4: string, 5: scalar, index } of text.matchAll(TOKEN)) {
    if (parts.length > 2 * TOKENS_MAX) break;
    parts.push(text.slice(end, index));
    end = index + token.length;
    if (name !== undefined)
      parts.push(<span class="name">{isBrief ? `${IDENTIFIER.test(name) ? name : `"${name}"`}: ` : token}</span>);
    else if (string !== undefined) parts.push(<span class="string">{string}</span>);
    else if (scalar !== undefined) parts.push(<span class="scalar">{scalar}</span>);
    else if (type !== undefined) parts.push(<span class="scalar">{isBrief ? briefOf(type, leaf) : token}</span>);
    else parts.push(isBrief ? ', ' : token);
  }
  return (
    <code class="json">
      {parts}
      {text.slice(end)}
    </code>
  );
}

function briefOf(type: string, text = ''): string {
  if (type === 'Date') return text.replace('T', ' ').replace('.000Z', 'Z');
  return type === 'bigint' ? `${text}n` : text;
}

/** Returns indented JSON, in which a value such as a Date stays on one line. */
export function indented(value: unknown): string {
  return JSON.stringify(value, null, 2).replace(INDENTED_LEAF, '{"$$":$1,"v":$2}');
}
