// Runs a Prometheus server with the alerts of deploy/monitoring, configured as docs/operations/monitoring.md says.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { watched } from '../children.js';
import { eventually } from '../cluster/node-process.js';
import { freePort } from '../free-port.js';

const ALERTS = fileURLToPath(new URL('deploy/monitoring/alerts.yaml', import.meta.resolve('#package.json')));
const INTERVAL = '5s';

export interface Alert {
  readonly state: 'pending' | 'firing';
  readonly labels: Readonly<Record<string, string>> & { readonly alertname: string };
  readonly annotations: { readonly summary: string; readonly action: string };
}

export class Prometheus {
  readonly #url: string;
  readonly #process: ChildProcess;

  private constructor(url: string, process: ChildProcess) {
    this.#url = url;
    this.#process = process;
  }

  /** Starts a server that keeps its files in `directory`, and waits until it has scraped all nodes. */
  static async start(directory: string, nodeUrls: readonly string[]): Promise<Prometheus> {
    const configuration = {
      global: { scrape_interval: INTERVAL, evaluation_interval: INTERVAL },
      rule_files: [ALERTS],
      scrape_configs: [
        { job_name: 'paxmesh', static_configs: [{ targets: nodeUrls.map((url) => new URL(url).host) }] },
      ],
    };
    writeFileSync(join(directory, 'prometheus.yml'), JSON.stringify(configuration));
    const address = `127.0.0.1:${await freePort()}`;
    const flags = ['--config.file=prometheus.yml', '--storage.tsdb.path=prometheus', `--web.listen-address=${address}`];
    const log = openSync(join(directory, 'prometheus.log'), 'a');
    const child = watched(spawn('prometheus', flags, { cwd: directory, stdio: ['ignore', log, log] }));
    closeSync(log);
    const prometheus = new Prometheus(`http://${address}`, child);
    await eventually('Prometheus has scraped all nodes', async () => {
      const data = await prometheus.#get<{ result: unknown[] }>('query?query=up==1').catch(() => null);
      return data?.result.length === nodeUrls.length;
    });
    return prometheus;
  }

  /** Returns the alerts that are pending or firing. */
  async alerts(): Promise<readonly Alert[]> {
    return (await this.#get<{ alerts: Alert[] }>('alerts')).alerts;
  }

  async close(): Promise<void> {
    if (this.#process.kill()) await once(this.#process, 'exit');
  }

  async #get<Data>(path: string): Promise<Data> {
    const response = await fetch(`${this.#url}/api/v1/${path}`);
    if (!response.ok) throw new Error(`Prometheus answered ${response.status}: ${await response.text()}`);
    return ((await response.json()) as { data: Data }).data;
  }
}
