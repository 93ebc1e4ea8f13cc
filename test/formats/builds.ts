// Makes the command `paxmesh` as one file, which runs with the packages of any later checkout.
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { rolldown } from 'rolldown';

export const ROOT = fileURLToPath(new URL('.', import.meta.resolve('#package.json')));
export const SAMPLES = join(ROOT, 'test', 'formats');
/** The build that wrote a sample, in the sample's folder. */
export const KEPT_BUILD = 'paxmesh.mjs.br';
/** The build is committed, so it must only contain our own code. */
const OUTSIDE = /^[^./]/;

/** By file, what to replace in it. */
type Edits = Readonly<Record<string, readonly (readonly [RegExp, string])[]>>;

/** Builds the checkout in `root`. `alias` names the files of packages that belong to that checkout. */
export async function build(edits: Edits = {}, root = ROOT, alias: Record<string, string> = {}): Promise<string> {
  const missing = new Set(Object.values(edits).flat());
  const transform = (source: string, file: string): string => {
    let code = source;
    for (const edit of edits[relative(root, file)] ?? []) {
      if (edit[0].test(code)) missing.delete(edit);
      code = code.replace(...edit);
    }
    return code;
  };
  const bundle = await rolldown({
    cwd: root,
    input: 'src/cli.ts',
    platform: 'node',
    external: (name) => OUTSIDE.test(name) && !(name in alias),
    resolve: { alias },
    checks: { ineffectiveDynamicImport: false, bundlerTimings: false },
    plugins: [{ name: 'edits', transform }],
  });
  const { output } = await bundle.generate({ codeSplitting: false, minify: true }).finally(() => bundle.close());
  if (missing.size > 0) throw new Error(`the sources no longer have ${[...missing].map(([old]) => old).join(', ')}`);
  return output[0].code;
}

/** What the next release prints when it reads its additions. */
export const ADDITIONS = ['read the new message', 'read the new format'] as const;

/**
 * Builds the sources as a release after the one with `protocol`. It replaces the message that asks for votes, so an older node
 * would never vote, and it scrambles the values of the log, so an older node would find no commands in them.
 */
export function buildNext(version: string, protocol: number): Promise<string> {
  const next = protocol + 1;
  const say = (text: string) => `globalThis['${text}'] ??= process.stderr.write('${text}\\n');`;
  const scrambled = 'bytes.map((byte, at) => (at < 2 ? byte : ~byte))';
  return build({
    'src/node/version.ts': [[/'.*'/, `'${version}'`]],
    'src/state/format/protocol.ts': [[/\{ oldest: \d+, newest: \d+ \}/, `{ oldest: ${protocol}, newest: ${next} }`]],
    'src/net/codec/messages.ts': [[/^ {2}accept: \[\d+, (.*)$/m, '$&\n  vote: [255, $1']],
    'src/net/mesh.ts': [
      [
        /^ {2}send\(.*\{$/m,
        `$& if (message.type === 'accept' && this.#self.protocol() >= ${next}) message = { ...message, type: 'vote' };`,
      ],
      [
        /^ {2}received\(.*\{$/m,
        `$& for (const { message } of entries) if (message.type === 'vote') { message.type = 'accept'; ${say(ADDITIONS[0])} }`,
      ],
    ],
    'src/state/format/batch.ts': [
      [/return writer\.take\(\);/, `const bytes = writer.take(); return protocol >= ${next} ? ${scrambled} : bytes;`],
      [
        /^function readerOf\(.*\{$/m,
        `$& if (protocolOf(bytes) >= ${next}) { bytes = ${scrambled}; ${say(ADDITIONS[1])} }`,
      ],
    ],
  });
}
