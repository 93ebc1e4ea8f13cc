import { test } from 'node:test';
import { compare } from './programs.js';

test('programs do the same to shared objects as to ordinary ones', async () => {
  await compare(Array.from({ length: 12 }, (_, seed) => seed));
});
