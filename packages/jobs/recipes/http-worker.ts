import { createPaxmeshBackend } from '@paxmesh/jobs';
import { type Job, withBackend } from 'bullmq';

const { Worker } = withBackend(createPaxmeshBackend);
const connection = { urls: process.env['PAXMESH_URL'] ?? 'http://127.0.0.1:7001' };
const program = process.env['PROGRAM_URL'] ?? 'http://127.0.0.1:8000';

async function handOver({ id = '', data }: Job): Promise<string> {
  const response = await fetch(program, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'idempotency-key': id },
    body: JSON.stringify(data),
    signal: AbortSignal.timeout(60_000),
  });
  const answer = await response.text();
  if (!response.ok) throw new Error(answer);
  return answer;
}

const worker = new Worker('invoices', handOver, { connection });
process.once('SIGTERM', () => worker.close());
