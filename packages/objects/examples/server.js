import { createServer } from 'node:http';
import { job, live, shared, update } from '@paxmesh/objects';
import express from 'express';
import { attach } from 'paxmesh';

const [node, port] = process.argv.slice(2); // a 3001
const seats = shared('seats', {}); // the same object on all servers

const sendTicket = job('send-ticket', async ({ seat, guest }) => {
  console.log(`${node}: seat ${seat} for ${guest}`); // done by one of them
});

const app = express();
app.post('/seats/:seat/:guest', async (req, res) => {
  const { seat, guest } = req.params;
  const owner = await update(() => {
    if (!seats[seat]) {
      seats[seat] = guest;
      sendTicket({ seat, guest }); // stored with the change: both, or neither
    }
    return seats[seat];
  });
  res.json({ seat, owner });
});
app.get('/seats', (_req, res) => res.json(seats)); // from this server's memory
app.get('/live/seats', live(seats)); // for web pages, again after each change
app.use(express.static('public'));

const members = [
  'a=http://127.0.0.1:3001', // in production, your servers' addresses
  'b=http://127.0.0.1:3002',
  'c=http://127.0.0.1:3003',
];
await attach(createServer(app).listen(port), { node, members });
console.log(`${node}: http://localhost:${port}`);
