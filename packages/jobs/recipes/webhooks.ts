// Delivers webhooks, and retries each for about nine hours. Only the same customer's next webhooks wait for it. Your app adds them:
//
//   await webhooks.add('order', order, {
//     orderingKey: order.customer, attempts: 16, backoff: { type: 'exponential', delay: 1000 }, removeOnComplete: true,
//   });
//
// If this program dies in the middle, another copy delivers again within a minute, with the same idempotency-key, so that customers can
// ignore the duplicate.
import { createPaxmeshBackend } from '@paxmesh/jobs';
import { type Job, withBackend } from 'bullmq';

const { Worker } = withBackend(createPaxmeshBackend);
const connection = { urls: process.env['PAXMESH_URL'] ?? 'http://127.0.0.1:7001' };

async function deliver({ id = '', data }: Job<{ customer: string; url: string }>) {
  const response = await fetch(data.url, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'idempotency-key': id },
    body: JSON.stringify(data),
    signal: AbortSignal.timeout(10_000),
  });
  if (!response.ok) throw new Error(`${data.url} responded with ${response.status}`);
}

const worker = new Worker('webhooks', deliver, { connection, concurrency: 20 });
process.once('SIGTERM', () => worker.close());
