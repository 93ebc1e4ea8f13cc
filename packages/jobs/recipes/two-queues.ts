// Works on the old queue in Redis until it's empty, while the app already adds jobs to the new one.
import { createPaxmeshBackend } from '@paxmesh/jobs';
import { type Job, Queue, Worker, withBackend } from 'bullmq';

const redis = { connection: { host: '127.0.0.1', port: 6379 } };
const paxmesh = { connection: { urls: 'http://127.0.0.1:7001' } };
const moved = withBackend(createPaxmeshBackend);

const send = async ({ data }: Job) => console.log(`mail to ${data.to}`);
new moved.Worker('mails', send, paxmesh);
const oldWorker = new Worker('mails', send, redis);

// A job scheduler would keep filling the old queue. The app creates it again on the new one.
const oldMails = new Queue('mails', redis);
for (const { key } of await oldMails.getJobSchedulers()) await oldMails.removeJobScheduler(key);

const unfinished = ['waiting', 'active', 'delayed', 'prioritized', 'waiting-children'] as const;
while ((await oldMails.getJobCountByTypes(...unfinished)) > 0) await new Promise((done) => setTimeout(done, 1000));
console.log('the old queue is empty');
await Promise.all([oldWorker.close(), oldMails.close()]);
