// only in test:all
import { test } from 'node:test';
import { compare } from './programs.js';

test('other programs do the same to shared objects as to ordinary ones', async () => {
  await compare(Array.from({ length: 400 }, (_, at) => 1000 + at));
});
