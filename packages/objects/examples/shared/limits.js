// Each API key can send a hundred requests a minute, to all servers together.
import { createServer } from 'node:http';
import { shared, update } from '@paxmesh/objects';
import express from 'express';
import { attach } from 'paxmesh';

const keys = shared('keys', {}); // key: { minute, count }

const app = express();
app.put('/keys/:key', async (req, res) => {
  await update(() => {
    keys[req.params.key] = { minute: 0, count: 0 };
  });
  res.sendStatus(201);
});
app.use('/api', async (req, res, next) => {
  const status = await update(() => {
    const key = keys[req.get('x-api-key')];
    if (!key) return 401;
    const minute = Math.floor(Date.now() / 60_000);
    if (key.minute !== minute) Object.assign(key, { minute, count: 0 });
    if (key.count === 100) return 429;
    key.count++;
    return 200;
  });
  if (status === 200) next();
  else res.sendStatus(status);
});
app.get('/api/hello', (_req, res) => res.send('hello'));

await attach(createServer(app).listen(process.env.PORT));
