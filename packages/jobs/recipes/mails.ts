import { createPaxmeshBackend } from '@paxmesh/jobs';
import { withBackend } from 'bullmq';

const { Queue, Worker } = withBackend(createPaxmeshBackend);
const connection = { folder: 'data' };

const mails = new Queue('mails', { connection });
await mails.add('welcome', { to: 'ada@example.com' }, { removeOnComplete: true });

new Worker('mails', async (job) => console.log(`mail to ${job.data.to}`), { connection });
