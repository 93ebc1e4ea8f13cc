// Keeps a person's address in a stream, encrypted with their own key, so that deleting the key erases it from the log and all backups.
// With the arguments NAME ADDRESS it saves an address, and with only NAME it prints the last one.
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { Paxmesh } from '@paxmesh/client';

const [name, address] = process.argv.slice(2);
const stream = new Paxmesh().stream<Uint8Array>(`address/${name}`);
const keyFile = `${name}.key`; // in production, use a database or a key management service

function encrypt(text: string): Uint8Array {
  if (!existsSync(keyFile)) writeFileSync(keyFile, randomBytes(32), { flag: 'wx', mode: 0o600, flush: true });
  const nonce = randomBytes(12);
  const cipher = createCipheriv('aes-256-gcm', readFileSync(keyFile), nonce);
  return Buffer.concat([nonce, cipher.update(text), cipher.final(), cipher.getAuthTag()]);
}

function decrypt(bytes: Uint8Array): string {
  if (!existsSync(keyFile)) return '(erased)';
  const cipher = createDecipheriv('aes-256-gcm', readFileSync(keyFile), bytes.subarray(0, 12));
  cipher.setAuthTag(bytes.subarray(-16));
  return Buffer.concat([cipher.update(bytes.subarray(12, -16)), cipher.final()]).toString();
}

if (address !== undefined) await stream.append(encrypt(address));
for (const { value } of (await stream.read({ from: -1 })).values) console.log(decrypt(value));
