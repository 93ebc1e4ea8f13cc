// Sends the requests of an admin to a node, over HTTP.
import assert from 'node:assert/strict';

type Parameters = Readonly<Record<string, string | number | boolean>>;
type Headers = Readonly<Record<string, string>>;

export interface Item {
  readonly key: string;
  readonly value?: unknown;
  readonly etag?: string;
}

export class Admin {
  readonly #url: string;
  readonly #machine: string;
  readonly #headers: Headers;

  constructor(url: string, machine: string, headers: Headers = {}) {
    this.#url = `${url}/v1/groups/main`;
    this.#machine = machine;
    this.#headers = headers;
  }

  /** `line` is such as `GET /machines`. Rejects with an error that has the members of the problem document. */
  // biome-ignore lint/suspicious/noExplicitAny: it's the answer of any route.
  async send(line: string, parameters: Parameters = {}, body?: string, headers: Headers = {}): Promise<any> {
    const [method = '', path] = line.split(' ');
    const query = new URLSearchParams(
      Object.entries(parameters).map(([name, value]): [string, string] => [name, String(value)]),
    );
    const response = await fetch(`${this.#url}${path}?${query}`, {
      method,
      headers: { 'content-type': 'application/json', ...this.#headers, ...headers },
      body: body ?? null,
    });
    const answer = await response.json();
    if (response.ok) return answer;
    throw Object.assign(new Error(Object(answer).detail), answer);
  }

  async propose(command: unknown, headers: Headers = {}): Promise<unknown> {
    const all = { 'paxmesh-machine': this.#machine, ...headers };
    return (await this.send('POST /proposals', {}, JSON.stringify(command), all)).result;
  }

  query(query: unknown = null): Promise<unknown> {
    return this.send(`GET /machines/${this.#machine}`, { query: JSON.stringify(query) });
  }

  /** Returns the items of all pages of `rows` or `timers`. */
  async all<Each = Item>(list: string, parameters: Parameters = {}): Promise<Each[]> {
    const items: Each[] = [];
    let next: string | null = null;
    do {
      const page = await this.send(`GET /machines/${this.#machine}/${list}`, {
        ...parameters,
        ...(next !== null && { after: next }),
      });
      items.push(...page.items);
      next = page.next as string | null;
    } while (next !== null);
    return items;
  }

  /** Without `key`, it replaces the field. */
  put(field: string, key: string | null, json: string, headers: Headers = {}, more: Parameters = {}): Promise<unknown> {
    const parameters = { field, ...(key !== null && { key }), ...more };
    return this.send(`PUT /machines/${this.#machine}/rows`, parameters, json, headers);
  }

  delete(field: string, key: string, headers: Headers = {}): Promise<unknown> {
    return this.send(`DELETE /machines/${this.#machine}/rows`, { field, key }, undefined, headers);
  }

  drop(field?: string, confirm = field ?? this.#machine): Promise<unknown> {
    return this.send(`DELETE /machines/${this.#machine}`, { confirm, ...(field !== undefined && { field }) });
  }

  /** Returns the machine's item in the list of machines. */
  // biome-ignore lint/suspicious/noExplicitAny: see `send`.
  async listed(): Promise<any> {
    const { machines } = await this.send('GET /machines');
    return machines.find(({ name }: { name: string }) => name === this.#machine) ?? assert.fail('it is not listed');
  }
}
