// Builds the package when another project installs it from a git address, for which npm runs only this script. npm also runs it
// for `npm ci` in a checkout, which must stay quick. Must run before the first build, so it is plain JavaScript.
import { execSync } from 'node:child_process';
import { existsSync, realpathSync } from 'node:fs';
import { sep } from 'node:path';

const { INIT_CWD: started = '.' } = process.env;
const isForOtherProject = !(realpathSync(started) + sep).startsWith(realpathSync('.') + sep);
if (isForOtherProject && !existsSync('dist/lib/cli.js')) execSync('npm run --silent build', { stdio: 'inherit' });
