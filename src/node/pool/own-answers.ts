// What a process answers without a node: health checks, its metrics, and why no node can take a request.
import type { IncomingMessage, ServerResponse } from 'node:http';
import { text } from 'node:stream/consumers';
import type { FastifyInstance, FastifyReply } from 'fastify';
import { allowOrigins } from '../../../plugins/cors.js';
import { PaxmeshError } from '../../engine/errors.js';
import type { ReadyCheck } from '../../engine/views.js';
import { collect, type Metric, PROMETHEUS_TYPE, textOf } from '../../http/prometheus.js';
import { PROBLEM_TYPE, problemJson } from '../../http/schemas/problem.js';
import { PROCESS_HEADER } from './upstream.js';

const WITHOUT_CORS = { config: { cors: false, isEssential: true } };

export interface OwnFacts {
  readonly process: string;
  readonly origins: readonly string[];
  readonly metrics: readonly Metric[];
  /** `failed` is the check that makes this process unready. */
  readiness(): { readonly checks: readonly ReadyCheck[]; readonly failed: ReadyCheck | undefined };
}

export class OwnAnswers {
  readonly #app: FastifyInstance;
  readonly #refusals = new WeakMap<IncomingMessage, PaxmeshError>();

  /** `app` must not have routes yet. */
  constructor(app: FastifyInstance, { process, origins, metrics, readiness }: OwnFacts) {
    this.#app = app;
    app.register(async (scope) => {
      await allowOrigins(scope, origins);
      // Before the body is read, which may have gone to another process.
      scope.addHook('onRequest', ({ raw }, reply, done) => {
        const refusal = this.#refusals.get(raw);
        if (refusal === undefined) done();
        else refuse(reply, refusal);
      });
      scope.setNotFoundHandler((_request, reply) => reply.code(404).send());
      const probe = (url: string, handler: (request: unknown, reply: FastifyReply) => unknown): void => {
        scope.get(url, handler);
        // By default, HAProxy uses this method for its health checks.
        scope.options(url, WITHOUT_CORS, handler);
      };
      probe('/livez', (_request, reply) => reply.header(PROCESS_HEADER, process).send({ live: true }));
      probe('/readyz', (_request, reply) => {
        const { checks, failed } = readiness();
        if (failed === undefined) return reply.send({ ready: true, checks });
        const more = { facts: { ready: false, checks }, status: 503 };
        return refuse(reply, new PaxmeshError(failed.code ?? 'catching-up', `${failed.name}: ${failed.detail}`, more));
      });
      scope.get('/metrics', (_request, reply) => {
        reply.type(PROMETHEUS_TYPE);
        return text(textOf(metrics.map((metric) => collect(metric))));
      });
    });
  }

  answer(raw: IncomingMessage, response: ServerResponse): void {
    this.#app.routing(raw, response);
  }

  refuse(raw: IncomingMessage, response: ServerResponse, problem: PaxmeshError): void {
    this.#refusals.set(raw, problem);
    this.answer(raw, response);
  }
}

function refuse(reply: FastifyReply, problem: PaxmeshError): FastifyReply {
  return reply.code(problem.status).type(PROBLEM_TYPE).header('retry-after', '1').send(problemJson(problem));
}
