import type { FastifyReply } from 'fastify';
import { type PaxmeshError, PROBLEM_TYPE, problemJson } from '../../http/schemas/problem.js';

/** Answers with a problem document in a process that has no node yet, and so none of its plugins. */
export function refuse(reply: FastifyReply, problem: PaxmeshError): FastifyReply {
  return reply.code(problem.status).type(PROBLEM_TYPE).header('retry-after', '1').send(problemJson(problem));
}
