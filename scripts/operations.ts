// Checks the files for operators with the programs that will read them: the unit for systemd, and alerts and dashboard for
// Prometheus.
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { fail, print, works } from './program.js';

const DEPLOY = fileURLToPath(new URL('deploy', import.meta.resolve('#package.json')));
const ALERTS = join(DEPLOY, 'monitoring/alerts.yaml');

if (!works('systemd-analyze')) fail('systemd-analyze is missing: apt-get install systemd');
if (!works('promtool')) fail('promtool is missing: apt-get install prometheus');
run('systemd-analyze', ['verify', join(DEPLOY, 'paxmesh.service')]);
run('promtool', ['check', 'rules', ALERTS]);
run('promtool', ['test', 'rules', ALERTS.replace('.yaml', '.test.yaml')]);
// promtool reads no dashboards, so their queries are given to it as rules.
const rules = join(DEPLOY, '../dist/dashboard-rules.json');
writeFileSync(rules, JSON.stringify({ groups: [{ name: 'dashboard', rules: dashboardRules() }] }));
run('promtool', ['check', 'rules', rules]);

function run(program: string, args: readonly string[]): void {
  print(`$ ${program} ${args.join(' ')}`);
  const { status } = spawnSync(program, args, { stdio: 'inherit' });
  if (status !== 0) fail(`${program} has findings`);
}

function dashboardRules(): object[] {
  const text = readFileSync(join(DEPLOY, 'monitoring/grafana-dashboard.json'), 'utf8');
  const { panels } = JSON.parse(text) as { panels: readonly { targets: readonly { expr: string }[] }[] };
  const queries = panels.flatMap(({ targets }) => targets.map(({ expr }) => expr));
  return queries.map((expr, index) => ({ record: `query_${index}`, expr: expr.replaceAll('$__rate_interval', '1m') }));
}
