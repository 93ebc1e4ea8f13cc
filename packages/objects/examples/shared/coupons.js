// The first hundred customers get a coupon by email, each only one.
import { randomBytes } from 'node:crypto';
import { createServer } from 'node:http';
import { job, shared, update } from '@paxmesh/objects';
import express from 'express';
import { attach } from 'paxmesh';

const coupons = shared('coupons', {}); // email: code

const sendCoupon = job('send-coupon', async ({ email, code }) => console.log(`to ${email}: your code is ${code}`));

const app = express();
app.post('/coupons/:email', async (req, res) => {
  const email = req.params.email.toLowerCase();
  const isCustomer = await update(() => {
    if (coupons[email]) return true;
    if (Object.keys(coupons).length === 100) return false;
    coupons[email] = randomBytes(6).toString('hex');
    sendCoupon({ email, code: coupons[email] });
    return true;
  });
  res.sendStatus(isCustomer ? 204 : 410);
});

await attach(createServer(app).listen(process.env.PORT));
