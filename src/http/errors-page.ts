// The page at /v1/errors, where the `type` of every error leads: the table of docs/errors.md as HTML, without a script.
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { DashboardFile } from './dashboard-files.js';
import { PACKAGE } from './package-files.js';
import { type ErrorCode, PaxmeshError, titleOf } from './schemas/problem.js';

const GUIDE = new URL('docs/errors.md', PACKAGE);
const STYLE = `
:root{color-scheme:light dark;font:15px/1.6 Inter,system-ui,sans-serif}
body{max-width:44rem;margin:2.5rem auto;padding:0 1.25rem}
h1{font-size:1.5rem}
h2{margin:0;font-size:1.05rem}
p{margin:.4rem 0}
code{font:.9em ui-monospace,monospace;overflow-wrap:anywhere}
section{margin:0 -1rem;padding:1rem;border-top:1px solid #8883;scroll-margin-top:1rem}
section:target{border-radius:8px;background:#7272e01f}
h2+p{color:#70707c}
@media (prefers-color-scheme:dark){body{background:#101113;color:#ededf0}h2+p{color:#a0a1ab}a{color:#9a9af5}}
`;

const POLICY = `default-src 'none'; style-src 'sha256-${createHash('sha256').update(STYLE).digest('base64')}'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'`;

export async function errorsPage(): Promise<DashboardFile> {
  const rows = (await readFile(GUIDE, 'utf8')).matchAll(/^\| `([a-z-]+)` \| \d+ \| (.*) \| (.*) \|$/gm);
  const body = `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>Paxmesh errors</title><style>${STYLE}</style></head><body>
<h1>Errors</h1><p>What each <code>code</code> means, and what to do. <a href="../docs">API reference</a></p>
${[...rows].map(([, code, meaning, advice]) => sectionHtml(code as ErrorCode, meaning, advice)).join('\n')}
</body></html>
`;
  const headers = {
    'content-type': 'text/html; charset=utf-8',
    'content-security-policy': POLICY,
    'referrer-policy': 'no-referrer',
  };
  return { headers, body };
}

function sectionHtml(code: ErrorCode, meaning = '', advice = ''): string {
  const { status, outcome, retryable } = new PaxmeshError(code, '');
  const effect = outcome === 'none' ? 'had no effect' : 'might have had an effect';
  const repeated = retryable ? 'Retrying might succeed later.' : 'Retrying does not help.';
  return `<section id="${code}"><h2>${titleOf(code)} <code>${code}</code></h2>
<p>Status ${status}. The request ${effect}. ${repeated}</p><p>${htmlOf(meaning)}</p><p><strong>What to do:</strong> ${htmlOf(advice)}</p></section>`;
}

/** The text is trusted, and its only Markdown is inline code. */
function htmlOf(text: string): string {
  const escaped = text.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
  return escaped.replace(/`([^`]+)`/g, '<code>$1</code>');
}
