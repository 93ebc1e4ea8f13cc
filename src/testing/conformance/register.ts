/** `test` of node:test, Vitest or Jest. */
export type RegisterTest = (name: string, run: () => Promise<void>) => unknown;

/** Returns `test` with a name in front of each test. */
export function named(test: RegisterTest, prefix: string): RegisterTest {
  return (name, run) => test(`${prefix}: ${name}`, run);
}
