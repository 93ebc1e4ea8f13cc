// Copies the libraries of the dashboard and of the API reference into the build, so that apps don't install them. The browser code of
// the reference has to be taken out of its package: a node would need seconds and 40 MB to load that, and only to send one file.
import { copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { build } from 'rolldown';
import { LIBRARIES } from '../src/http/dashboard-files.js';

const PACKAGES = join(import.meta.dirname, '..', '..', 'node_modules');
const REFERENCE = '@scalar/fastify-api-reference';
const OUTPUT = join(import.meta.dirname, '..', 'dashboard', 'lib');

mkdirSync(OUTPUT, { recursive: true });
for (const [file, module] of Object.entries(LIBRARIES)) {
  copyFileSync(fileURLToPath(import.meta.resolve(module)), join(OUTPUT, file));
}
const names = new Set(Object.values(LIBRARIES).map((module) => /^(?:@[^/]+\/)?[^/]+/.exec(module)?.[0] ?? module));
writeFileSync(join(OUTPUT, 'licenses.txt'), [...names].map(noticeOf).join('\n\n'));

// The dashboard shares its warnings with `paxmesh status`.
await build({
  input: fileURLToPath(import.meta.resolve('../src/health/index.js')),
  output: { file: join(OUTPUT, 'health.js') },
});

const notice = noticeOf(REFERENCE);
const noticeFile = join(OUTPUT, 'scalar-license.txt');

if (!existsSync(noticeFile) || readFileSync(noticeFile, 'utf8') !== notice) {
  const { default: reference } = await import('@scalar/fastify-api-reference');
  const { default: fastify } = await import('fastify');
  const app = fastify();
  await app.register(reference, { routePrefix: '/docs', configuration: { url: 'unused' } });
  const { statusCode, rawPayload } = await app.inject('/docs/js/scalar.js');
  if (statusCode !== 200) throw new Error(`the API reference has no browser code: status ${statusCode}`);
  writeFileSync(join(OUTPUT, 'scalar.js.gz'), gzipSync(rawPayload, { level: 9 }));
  writeFileSync(noticeFile, notice);
}

function noticeOf(name: string): string {
  const folder = join(PACKAGES, name);
  const { version, license } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as Record<string, string>;
  return `${name} ${version} (${license})\n\n${readFileSync(join(folder, 'LICENSE'), 'utf8')}`;
}
