import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { TraceEvent } from '../../src/engine/ports.js';
import { Certificates } from '../../src/node/certificates.js';
import { loadTls, type TlsFiles } from '../../src/node/config/parsers.js';
import { NODE_CERTIFICATE, NODE_KEY, OTHER_CERTIFICATE, OTHER_KEY } from '../net/certificates.js';
import { scratchDirectory } from '../scratch.js';

const directory = scratchDirectory();
const paths = { cert: join(directory, 'cert.pem'), key: join(directory, 'key.pem'), ca: null };

test('renewed files are used once the certificate and key match, and the old ones until then', () => {
  writeFileSync(paths.cert, NODE_CERTIFICATE);
  writeFileSync(paths.key, NODE_KEY);
  const events: TraceEvent[] = [];
  const used: TlsFiles[] = [];
  const certificates = new Certificates(loadTls(paths), (event) => events.push(event));
  certificates.watch((files) => used.push(files));
  try {
    // Programs such as cp empty a file before they write it.
    for (const written of [0, OTHER_CERTIFICATE.length / 2, OTHER_CERTIFICATE.length]) {
      writeFileSync(paths.cert, OTHER_CERTIFICATE.slice(0, written));
      certificates.reload();
      assert.deepEqual([used.length, certificates.client.cert], [0, NODE_CERTIFICATE]);
    }
    writeFileSync(paths.key, OTHER_KEY);
    certificates.reload();
    certificates.reload();
    assert.deepEqual(
      used.map(({ cert }) => cert),
      [OTHER_CERTIFICATE],
    );
    assert.equal(certificates.client.cert, OTHER_CERTIFICATE);
    assert.deepEqual(
      events.map(({ name }) => name),
      ['certificate-refused', 'certificate-renewed'],
    );
  } finally {
    certificates.close();
  }
});

test('a certificate that is not valid yet is used once it is', (context) => {
  writeFileSync(paths.cert, NODE_CERTIFICATE);
  writeFileSync(paths.key, NODE_KEY);
  const certificates = new Certificates(loadTls(paths), () => undefined);
  try {
    context.mock.timers.enable({ apis: ['Date', 'setTimeout'], now: 0 });
    writeFileSync(paths.cert, OTHER_CERTIFICATE);
    writeFileSync(paths.key, OTHER_KEY);
    certificates.reload();
    assert.equal(certificates.client.cert, NODE_CERTIFICATE);
    context.mock.timers.setTime(Date.UTC(2027, 0));
    context.mock.timers.tick(1000);
    assert.equal(certificates.client.cert, OTHER_CERTIFICATE);
  } finally {
    certificates.close();
  }
});
