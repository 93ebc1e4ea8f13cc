// Sends an email for each event, and deletes the streams that are complete. Every server runs this consumer, and they
// share its work.
import { defineStreams, type Paxmesh } from 'paxmesh';
import { events, type ShopEvent } from './shop.js';

export const deadLetters = defineStreams<{ event: ShopEvent; error: string }>('failed/');

const DEAD_LETTER_MS = 7 * 86_400_000;
const SEND_MS_MAX = 10_000;

/** A failure that has nothing to do with the email. */
class Outage extends Error {}

/** Resolves when the node is closed. */
export function sendEmails(paxmesh: Paxmesh, mailUrl: string): Promise<void> {
  return paxmesh.consume(
    'emails',
    {
      streamPrefix: events.prefix,
      partitions: 16,
      concurrency: 4,
      batchSize: 1,
      attempts: 3,
      onFailure({ stream, value: event, deleted }, error, transaction) {
        // Throwing retries the event, so an outage only delays the emails.
        if (error instanceof Outage) throw error;
        if (deleted) return;
        // Each append restarts a stream's time to live, so one stream for all dead letters might never expire.
        transaction.append(deadLetters.name(stream), { event, error: error.message }, { ttlMs: DEAD_LETTER_MS });
        if (isLast(event)) transaction.deleteStream(stream);
      },
    },
    async (batch, transaction, { signal }) => {
      for (const { stream, revision, value: event, deleted } of batch) {
        if (deleted) continue;
        // After a crash, this can run again, so the mail service gets a key to recognize the repeat.
        await send(mailUrl, `${stream}@${revision}`, { to: event.email, text: textOf(event) }, signal);
        // These writes are saved together with the consumer's position, so they happen exactly once.
        transaction.add(`emails/${event.type}`, 1);
        if (isLast(event)) transaction.deleteStream(stream);
      }
    },
  );
}

const isLast = (event: ShopEvent) => event.type !== 'held';

function textOf(event: ShopEvent): string {
  switch (event.type) {
    case 'held':
      return `We're holding seat ${event.seat} for ${event.title}. Please pay for order ${event.order}.`;
    case 'paid':
      return `Here's your ticket for ${event.title}, seat ${event.seat}.`;
    case 'expired':
      return `Order ${event.order} wasn't paid in time, so we've released your seat.`;
    case 'closed':
      return `Sales for ${event.title} have closed. Tickets sold: ${event.sold}.`;
  }
}

async function send(url: string, key: string, email: { to: string; text: string }, signal: AbortSignal): Promise<void> {
  const response = await fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'idempotency-key': key },
    body: JSON.stringify(email),
    signal: AbortSignal.any([signal, AbortSignal.timeout(SEND_MS_MAX)]),
  }).catch((cause) => {
    throw new Outage('the mail service is unreachable', { cause });
  });
  await response.body?.cancel();
  if (response.status === 422) throw new Error('the mail service refused the email');
  if (!response.ok) throw new Outage(`the mail service answered ${response.status}`);
}
