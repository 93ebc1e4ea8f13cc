// Feature flags that change on all servers at once.
import { createServer } from 'node:http';
import { changes, live, shared, update } from '@paxmesh/objects';
import express from 'express';
import { attach } from 'paxmesh';

const flags = shared('flags', { newCheckout: false, darkMode: false });

const app = express();
app.get('/', (_req, res) => res.send(flags.newCheckout ? 'the new checkout' : 'the old checkout'));
app.put('/flags/:name/:state', async (req, res) => {
  const { name, state } = req.params;
  const isKnown = await update(() => {
    if (!(name in flags)) return false;
    flags[name] = state === 'on';
    return true;
  });
  res.sendStatus(isKnown ? 204 : 404);
});
app.get('/live/flags', live(flags));

await attach(createServer(app).listen(process.env.PORT));
for await (const now of changes(flags)) console.log(`flags: ${JSON.stringify(now)}`);
