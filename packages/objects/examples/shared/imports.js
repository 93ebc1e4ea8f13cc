// Looks up thousands of addresses. All servers share the work, and a page shows how far it is.
import { randomUUID } from 'node:crypto';
import { createServer } from 'node:http';
import { job, live, shared, update } from '@paxmesh/objects';
import express from 'express';
import { attach } from 'paxmesh';

const imports = shared('imports', {}); // id: { total, points }

/** Stands for a service that fails now and then. Then the job is tried again. */
async function geocode(address) {
  if (Math.random() < 0.1) throw new Error('the service is busy');
  return [address.length, 0];
}

const lookUp = job(
  'look-up',
  async ({ id, at, address }) => {
    const point = await geocode(address);
    await update(() => {
      imports[id].points[at] = point;
    });
  },
  { backoff: 100 },
);

const app = express();
app.use(express.json({ limit: '5mb' }));
app.post('/imports', async (req, res) => {
  const id = randomUUID();
  await update(() => {
    imports[id] = { total: req.body.length, points: {} };
    for (const [at, address] of req.body.entries()) lookUp({ id, at, address });
  });
  res.json({ id });
});
app.get(
  '/live/imports/:id',
  live(({ params }) => {
    const { total, points } = imports[params.id];
    return { total, done: Object.keys(points).length };
  }),
);

await attach(createServer(app).listen(process.env.PORT));
