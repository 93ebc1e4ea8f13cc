// Writes answers as an AI does. Kill the server that writes, and another one continues in the middle of the sentence.
import { createServer } from 'node:http';
import { fileURLToPath } from 'node:url';
import { job, live, shared, update } from '@paxmesh/objects';
import express from 'express';
import { attach } from 'paxmesh';
import { restOf } from './model.js';

const [node, port, members] = process.argv.slice(2);
const answers = shared('answers', {}); // the same object on all servers

const write = job('write', async ({ id }, { signal }) => {
  const { question, words } = await update(() => {
    answers[id].writer = { node, pid: process.pid };
    return answers[id];
  });
  const text = words.map(({ word }) => word).join(''); // what the servers before this one have written
  for await (const word of restOf(question, text, signal)) {
    await update(() => {
      answers[id].words.push({ word, node }); // fails once another server has the job
    });
  }
  await update(() => {
    answers[id].writer = null;
  });
});

const app = express();
app.use(express.static(fileURLToPath(new URL('public', import.meta.url))));
app.put('/answers/:id', express.text(), async (req, res) => {
  const { id } = req.params;
  await update(() => {
    if (answers[id]) return; // the page has asked twice
    answers[id] = { question: req.body, words: [], writer: null };
    write({ id }); // stored with the question: both, or neither
  });
  res.sendStatus(204);
});
app.get(
  '/live/answers/:id',
  live(({ params }) => answers[params.id] ?? null),
);

const store = `embedded:data/${node}`;
await attach(createServer(app).listen(port, '127.0.0.1'), { node, members, store });
