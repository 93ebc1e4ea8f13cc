// Visitors vote for a drink, and can change their minds. Pages see the counts, but not who voted for what.
import { createServer } from 'node:http';
import { live, shared, update } from '@paxmesh/objects';
import express from 'express';
import { attach } from 'paxmesh';

const drinks = ['tea', 'coffee', 'water'];
const votes = shared('votes', {}); // visitor: drink

const app = express();
app.post('/votes/:visitor/:drink', async (req, res) => {
  const { visitor, drink } = req.params;
  if (!drinks.includes(drink)) return res.sendStatus(404);
  await update(() => {
    votes[visitor] = drink;
  });
  res.sendStatus(204);
});

const count = () => drinks.map((drink) => [drink, Object.values(votes).filter((vote) => vote === drink).length]);
app.get(
  '/live/counts',
  live(() => Object.fromEntries(count())),
);

await attach(createServer(app).listen(process.env.PORT));
