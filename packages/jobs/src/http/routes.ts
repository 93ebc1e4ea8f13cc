// Adds, lists, retries and deletes jobs, and pauses queues. Everything but adding is a command of BullMQ's adapter.
import type { FastifyPluginAsync, FastifyReply, FastifyRequest } from 'fastify';
import {
  ask,
  entryBytesMax,
  find,
  invalidRequest,
  LINES_TYPE,
  membersOf,
  operations,
  PaxmeshError,
  proposeTo,
  type Receive,
  sendJson,
  smallJson,
  stateRead,
  stateWrite,
  Type,
} from 'paxmesh/feature';
import { PORTION, Removal } from '../state/codes.js';
import { jobPage, jobWithId, queueList } from './queue-views.js';
import {
  type AddedJob,
  JobDeleteQuery,
  JobListQuery,
  JobsRetried,
  keyOfQueue,
  NewJob,
  QueueChange,
  QueueQuery,
} from './schemas.js';

type Call = readonly [FastifyRequest, FastifyReply];
type Command = readonly [name: string, queue: string, ...args: readonly unknown[]];

/** Accepts any Content-Type, as adding jobs does. */
const receive: Receive = (body, _, budget) => smallJson(body, { 'content-type': 'application/json' }, budget);

const jobRoutes: FastifyPluginAsync = async (app) => {
  const on = operations(app, 'Jobs');
  const change = { ...stateWrite, config: { ...stateWrite.config, receive } };
  const propose = async ([name, queue, ...args]: Command, request: FastifyRequest, reply: FastifyReply, more = {}) => {
    const json = JSON.stringify([name, keyOfQueue(queue), null, ...args]);
    return (await proposeTo('job', json, request, reply, more)).result;
  };
  /** Repeats a command until it changes fewer jobs than it could. Returns how many it has changed. */
  const changeAll = async (command: Command, countOf: (result: never) => number, ...call: Call): Promise<number> => {
    let count = 0;
    // A key identifies a single command, so only the first one gets it.
    for (let [last, more] = [PORTION, {}]; last === PORTION; more = { idempotencyKey: null }) {
      last = countOf((await propose(command, ...call, more)) as never);
      count += last;
    }
    return count;
  };

  on('POST /jobs', {
    ...stateWrite,
    id: 'addJobs',
    summary: 'Add a job, or many',
    description: `As ${LINES_TYPE}, up to 2,000 jobs, one per line. Either all are added, in one commit, or none. The response has a line for each, in the same order.`,
    bodyLimit: entryBytesMax(app.limits.valueBytesMax),
    body: { content: { 'application/json': 'NewJob', [LINES_TYPE]: Type.String() } },
    answers: { 200: ['A job with this id already exists', 'JobAdded'], 201: ['Added', 'JobAdded'] },
    problems: [400, 413, 429, 503, 504],
    handler: async (request, reply) => {
      const { body: bytes = Buffer.alloc(0) } = request;
      const isLines = request.raw.headers['content-type']?.startsWith(LINES_TYPE) === true;
      if (!isLines) await membersOf(bytes, Object.keys(NewJob.properties), app.node.budget);
      const draft = { encoding: isLines ? 'utf8' : 'json', bytes } as const;
      const { result, instanceId, index } = await proposeTo('job', draft, request, reply);
      if (!isLines) {
        const job = result as AddedJob;
        reply.code(job.existing ? 200 : 201);
        return { ...job, instanceId, index };
      }
      const lines = (result as readonly AddedJob[]).map((job) => {
        return `${JSON.stringify({ status: job.existing ? 200 : 201, ...job, instanceId, index })}\n`;
      });
      return reply.code(201).header('content-type', LINES_TYPE).send(lines.join(''));
    },
  });

  on('POST /jobs/retry', {
    ...change,
    id: 'retryJobs',
    summary: 'Retry failed jobs, with all their attempts',
    // Enough for 2,000 ids.
    bodyLimit: 1024 * 1024,
    body: JobsRetried,
    answers: { 200: ['How many were restarted', 'JobCount'] },
    handler: async (request, reply) => {
      const { queue, ids = [], all = false } = request.body;
      if (all === ids.length > 0) throw invalidRequest('either list the jobs in ids, or send all: true');
      const command = ['retryFinishedJobs', queue, 'failed', PORTION, null, all ? null : ids, true] as const;
      return { count: await (all ? changeAll(command, Number, request, reply) : propose(command, request, reply)) };
    },
  });

  on('GET /jobs', {
    ...stateRead,
    id: 'listJobs',
    summary: 'List the jobs of a queue, state by state',
    query: JobListQuery,
    answers: { 200: ['A page', 'JobPage'] },
    handler: async (request, reply) => {
      const { queue, state, id, after, limit } = request.query;
      const page =
        id === undefined
          ? ask('job', jobPage(queue, state && [state], after, limit), request, reply)
          : find('job', jobWithId(queue, id), missing(queue, id), request, reply);
      return sendJson(reply, (await page) as string);
    },
  });

  on('DELETE /jobs', {
    ...stateWrite,
    id: 'deleteJobs',
    summary: 'Delete a job, or all that have failed',
    query: JobDeleteQuery,
    answers: { 204: ['Deleted'] },
    problems: [400, 404, 503, 504],
    handler: async (request, reply) => {
      const { queue, id, state } = request.query;
      if ((id === undefined) === (state === undefined)) throw invalidRequest('add either id or state=failed');
      if (id === undefined) {
        const command = ['clean', queue, 'failed', Number.MAX_SAFE_INTEGER, PORTION, null, true] as const;
        await changeAll(command, ([ids]: readonly [readonly string[]]) => ids.length, request, reply);
        return;
      }
      const result = await propose(['remove', queue, id, false, true], request, reply);
      if (result === Removal.NotRemoved) throw new PaxmeshError('key-not-found', missing(queue, id));
    },
  });

  on('GET /queues', {
    ...stateRead,
    id: 'listQueues',
    summary: 'List the queues and their contents',
    answers: { 200: ['All queues', 'QueueList'] },
    problems: [400, 503],
    handler: async (request, reply) => ({ items: await ask('job', queueList, request, reply) }),
  });

  on('PATCH /queues', {
    ...change,
    id: 'changeQueue',
    summary: 'Pause or resume a queue',
    query: QueueQuery,
    body: QueueChange,
    answers: { 200: ['Changed', 'QueueChanged'] },
    problems: [400, 429, 503, 504],
    handler: async (request, reply) => {
      const { queue } = request.query;
      const { paused } = request.body;
      await propose(['pause', queue, paused], request, reply);
      return { queue, paused };
    },
  });
};

function missing(queue: string, id: string): string {
  return `the queue ${queue} has no job ${id}`;
}

export default jobRoutes;
