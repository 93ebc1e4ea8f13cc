// Four players make a game. Players whose page has not called for 30 seconds leave the lobby.
import { createServer } from 'node:http';
import { job, live, shared, update } from '@paxmesh/objects';
import express from 'express';
import { attach } from 'paxmesh';

const players = shared('players', {}); // name: when the page called

const startGame = job('start-game', async ({ names }) => console.log(`a game for ${names.join(', ')}`));

const dropSilent = job('drop-silent', ({ name }) =>
  update(() => {
    const endsAt = players[name] + 30_000;
    if (Date.now() < endsAt) dropSilent({ name }, { at: endsAt });
    else delete players[name];
  }),
);

const app = express();
app.post('/players/:name', async (req, res) => {
  const { name } = req.params;
  await update(() => {
    if (!players[name]) dropSilent({ name }, { delay: 30_000 });
    players[name] = Date.now();
    const names = Object.keys(players);
    if (names.length < 4) return;
    startGame({ names });
    for (const each of names) delete players[each];
  });
  res.sendStatus(204);
});
app.get(
  '/live/players',
  live(() => Object.keys(players)),
);

await attach(createServer(app).listen(process.env.PORT));
