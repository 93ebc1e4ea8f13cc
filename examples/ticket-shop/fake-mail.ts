// A stand-in for your mail service. It accepts each idempotency key once, and refuses addresses that end in .invalid.
import Fastify from 'fastify';

export type Email = { to: string; text: string };

export function fakeMailService(deliver: (email: Email) => void) {
  const keys = new Set<unknown>();
  return Fastify().post<{ Body: Email }>('/', ({ body, headers }, reply) => {
    if (body.to.endsWith('.invalid')) return reply.code(422).send();
    if (!keys.has(headers['idempotency-key'])) deliver(body);
    keys.add(headers['idempotency-key']);
    return reply.send();
  });
}

if (process.argv[1] === import.meta.filename)
  await fakeMailService(({ to, text }) => console.log(`${to}: ${text}`)).listen({ host: '127.0.0.1', port: 8025 });
