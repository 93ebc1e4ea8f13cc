// What a process answers without a node: health checks, its metrics, requests from other processes, and why no node can take a request.
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { allowOrigins } from '../../../plugins/cors.js';
import { PaxmeshError } from '../../engine/errors.js';
import { wasPassedOn } from '../../http/passed-on.js';
import { collect, type Metric, PROMETHEUS_TYPE, textOf } from '../../http/prometheus.js';
import { type Readiness, readyAnswer, type Viewer } from '../../http/viewer.js';
import { presentedCertificate } from '../http/mesh.js';
import { refuse } from '../http/refuse.js';
import { type Asking, REQUIREMENTS_PATH, type Requirements } from './preflight.js';
import { PROOF_HEADER, type ProcessAddress } from './proofs.js';
import { REPORT_PATH, type Report } from './upstream.js';

const WITHOUT_CORS = { config: { cors: false, isEssential: true } };

export interface OwnAnswersOptions {
  readonly origins: readonly string[];
  readonly metrics: readonly Metric[];
  readiness(): Readiness;
  viewerOf(raw: IncomingMessage): Viewer;
  /** See Proofs.answer. */
  prove(challenge: string): string | null;
  report(): Report;
  /** Resolves with null if this process has no node. */
  requirements(asking: Asking): Promise<Requirements | null>;
}

export class OwnAnswers {
  readonly #app: FastifyInstance;
  readonly #refusals = new WeakMap<IncomingMessage, PaxmeshError>();
  readonly #proved = new WeakSet<Socket>();

  /** `app` must not have routes yet. */
  constructor(app: FastifyInstance, options: OwnAnswersOptions) {
    const { origins, metrics, readiness, viewerOf, prove, report, requirements } = options;
    this.#app = app;
    app.register(async (scope) => {
      await allowOrigins(scope, origins);
      // Refuse before Fastify reads the body, because the body might already have been piped to another process.
      scope.addHook('onRequest', ({ raw }, reply, done) => {
        const refusal = this.#refusals.get(raw);
        if (refusal === undefined) done();
        else refuse(reply, refusal);
      });
      scope.setNotFoundHandler((_request, reply) => reply.code(404).send());
      const probe = (url: string, handler: (request: FastifyRequest, reply: FastifyReply) => unknown): void => {
        scope.get(url, handler);
        // By default, HAProxy uses this method for its health checks.
        scope.options(url, WITHOUT_CORS, handler);
      };
      probe('/livez', ({ headers, socket }, reply) => {
        const proof = prove(String(headers[PROOF_HEADER]));
        if (proof !== null) {
          this.#proved.add(socket);
          reply.header(PROOF_HEADER, proof);
        }
        return reply.send({ live: true });
      });
      scope.get(REPORT_PATH, report);
      scope.get<{ Querystring: ProcessAddress }>(REQUIREMENTS_PATH, ({ query: { process, url }, socket }) =>
        requirements({ process, url, hasCertificate: presentedCertificate(socket) }),
      );
      probe('/readyz', ({ raw }, reply) => {
        const answer = readyAnswer(readiness(), viewerOf(raw));
        return answer instanceof PaxmeshError ? refuse(reply, answer) : reply.send(answer);
      });
      scope.get('/metrics', ({ raw }, reply) => {
        reply.type(PROMETHEUS_TYPE);
        return text(textOf(metrics.map((metric) => collect(metric, viewerOf(raw)))));
      });
    });
  }

  /** Returns whether another process of the pool has proved the cluster secret on this connection. */
  isProved(socket: Socket): boolean {
    return this.#proved.has(socket);
  }

  /** Returns whether this process answers the path itself, even if it has a node. */
  has(path: string | null, raw: IncomingMessage): boolean {
    if (path === '/livez' || path === '/readyz') return true;
    if (path !== REPORT_PATH && path !== REQUIREMENTS_PATH) return false;
    // Clients' proxied requests also arrive on authenticated connections, and must not reach these internal paths.
    return this.isProved(raw.socket) && !wasPassedOn(raw);
  }

  answer(raw: IncomingMessage, response: ServerResponse): void {
    this.#app.routing(raw, response);
  }

  refuse(raw: IncomingMessage, response: ServerResponse, problem: PaxmeshError): void {
    this.#refusals.set(raw, problem);
    this.answer(raw, response);
  }
}
