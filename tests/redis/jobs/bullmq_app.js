// The jobs of frameworks.py in BullMQ. It enqueues those that it is given, or else runs a worker.
import { appendFileSync, existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';

const { Queue, Worker } = createRequire(`${process.env.PACKAGES}/`)('bullmq');
const { hostname, port } = new URL(process.env.REDIS_URL);
const connection = { host: hostname, port: Number(port) };
const record = (event, name) => appendFileSync('events', `${event} ${name} ${Date.now() / 1000}\n`);

async function perform({ name, attemptsMade }) {
  const hangs = existsSync('hang');
  record('start', name);
  if (hangs) await sleep(600_000);
  if (name === 'failing' || (name === 'retried' && attemptsMade < 2)) throw new Error('x'.repeat(5000));
  record('done', name);
}

const names = process.argv.slice(2);
if (names.length) {
  const queue = new Queue('jobs', { connection });
  for (const name of names) {
    record('queued', name);
    await queue.add(name, {}, { attempts: 3, backoff: 1000, delay: name === 'delayed' ? 3000 : 0 });
  }
  await queue.close();
} else {
  new Worker('jobs', perform, { connection, lockDuration: 8000, stalledInterval: 2000 }).on('error', console.error);
}
