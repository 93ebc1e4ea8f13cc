// Shows each guest their own seats, live. The browser only talks to this app, which checks the session and builds the query, so the page
// needs no token and can't ask for anybody else's data. Run it with a port, and open it in two tabs.
import { createHash, randomUUID } from 'node:crypto';
import { Readable } from 'node:stream';
import Fastify, { type FastifyRequest } from 'fastify';
import { defineIndex, defineMachine, paxmesh, reject } from 'paxmesh';

const byGuest = defineIndex((guest: string) => [guest]);

const seats = defineMachine({
  name: 'seats',
  initial: () => ({ guests: new Map<string, string>(), sessions: new Map<string, string>() }),
  indexes: { guests: [byGuest] },
  apply: {
    signIn: ({ sessions }, { session, guest }: { session: string; guest: string }) => void sessions.set(session, guest),
    signOut: ({ sessions }, { session }: { session: string }) => void sessions.delete(session),
    book({ guests, sessions }, { session, seat }: { session: string; seat: string }) {
      if (guests.has(seat)) reject(`${seat} is taken`);
      guests.set(seat, sessions.get(session) ?? reject('sign in first'));
    },
  },
  query: {
    // The query checks the session, so the answer becomes null as soon as the guest signs out, on any server.
    mine({ guests, sessions }, { session }: { session: string }) {
      const guest = sessions.get(session);
      return guest === undefined ? null : byGuest.range(guests, { prefix: [guest] }).map(([seat]) => seat);
    },
  },
});

const PAGE = `<!doctype html>
<title>Your seats</title>
<form><input name="seat" placeholder="Seat" required> <button>Book</button></form>
<p>Your seats: <output></output></p>
<script type="module">
const [form, output] = document.querySelectorAll('form, output');
form.onsubmit = async (event) => {
  event.preventDefault();
  const answer = await fetch('/seats/' + encodeURIComponent(form.seat.value), { method: 'POST' });
  if (!answer.ok) alert((await answer.json()).message);
};
function listen() {
  const source = new EventSource('/seats');
  source.onmessage = ({ data }) => {
    const seats = JSON.parse(data);
    output.value = seats === null ? 'signed out' : seats.join(', ') || 'none';
    if (seats === null) source.close();
  };
  // The browser reconnects after a lost connection, but not after an error such as a proxy's 502 during a deploy.
  source.onerror = () => source.readyState === EventSource.CLOSED && setTimeout(listen, 3000);
}
listen();
</script>`;

export const app = Fastify();
await app.register(paxmesh, { machines: [seats] });
const machine = app.paxmesh.machine(seats);

/** Commands stay in the log, so they only get a hash of the cookie. */
const hashOf = (cookie = ''): string => createHash('sha256').update(cookie).digest('base64url');
const sessionOf = ({ headers }: FastifyRequest): string =>
  hashOf(/(?:^|; )session=([\w-]+)/.exec(headers.cookie ?? '')?.[1]);

app.get('/', async (request, reply) => {
  if ((await machine.read({ type: 'mine', session: sessionOf(request) })) === null) {
    // Every visitor becomes a new guest. Put your own login here.
    const cookie = randomUUID();
    await machine.propose({ type: 'signIn', session: hashOf(cookie), guest: randomUUID() });
    reply.header('set-cookie', `session=${cookie}; HttpOnly; SameSite=Lax`);
  }
  return reply.type('text/html').send(PAGE);
});

app.post('/sign-out', (request) => machine.propose({ type: 'signOut', session: sessionOf(request) }));

app.post<{ Params: { seat: string } }>('/seats/:seat', (request) =>
  machine.propose({ type: 'book', session: sessionOf(request), seat: request.params.seat }),
);

app.get('/seats', (request, reply) => {
  // Without this signal, the watch of a visitor who has left would stay open until its answer changes.
  const left = new AbortController();
  reply.raw.once('close', () => left.abort());
  if (reply.raw.destroyed) left.abort();
  async function* events(): AsyncGenerator<string> {
    for await (const mine of machine.watch({ type: 'mine', session: sessionOf(request) }, { signal: left.signal })) {
      yield `data: ${JSON.stringify(mine)}\n\n`;
      if (mine === null) return;
    }
  }
  // The last header keeps nginx from buffering the events.
  reply.headers({ 'content-type': 'text/event-stream', 'cache-control': 'no-store', 'x-accel-buffering': 'no' });
  return reply.send(Readable.from(events(), { highWaterMark: 1 }));
});

process.once('SIGTERM', () => app.close());
console.log(await app.listen({ port: Number(process.argv[2] ?? 3000) }));
