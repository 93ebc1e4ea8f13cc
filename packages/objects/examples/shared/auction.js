// An auction that ends at its time, even if the server where it began is gone.
import { createServer } from 'node:http';
import { job, live, shared, update } from '@paxmesh/objects';
import express from 'express';
import { attach } from 'paxmesh';

const items = shared('items', {}); // title: { price, bidder, isOver }

const sendMail = job('send-mail', async ({ to, text }) => console.log(`to ${to}: ${text}`));

const close = job('close', ({ title }) =>
  update(() => {
    const item = items[title];
    if (item.isOver) return;
    item.isOver = true;
    if (item.bidder) sendMail({ to: item.bidder, text: `${title} is yours for ${item.price}` });
  }),
);

const app = express();
app.post('/items/:title', async (req, res) => {
  const { title } = req.params;
  await update(() => {
    items[title] = { price: 0, bidder: null, isOver: false };
    close({ title }, { at: Date.now() + Number(req.query.seconds) * 1000 });
  });
  res.sendStatus(201);
});
app.post('/items/:title/bids/:bidder/:price', async (req, res) => {
  const { title, bidder } = req.params;
  const price = Number(req.params.price);
  const isHighest = await update(() => {
    const item = items[title];
    if (!item || item.isOver || !(price > item.price)) return false;
    Object.assign(item, { price, bidder });
    return true;
  });
  res.sendStatus(isHighest ? 204 : 409);
});
app.get(
  '/live/prices',
  live(() => Object.entries(items).map(([title, { price, isOver }]) => ({ title, price, isOver }))),
);

await attach(createServer(app).listen(process.env.PORT));
