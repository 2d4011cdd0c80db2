// Gives BullMQ a backlog of the given size, and has it removed by `removeOnComplete`, `drain` and `clean`.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createRequire } from 'node:module';

const require = createRequire(`${process.env.PACKAGES}/`);
const { Queue, Worker } = require('bullmq');
const Redis = require('ioredis');
const { hostname, port } = new URL(process.env.REDIS_URL);
const connection = { host: hostname, port: Number(port) };
const size = Number(process.argv[2]);
const queue = new Queue('notifications', { connection });
const redis = new Redis(connection);

// Copying a real job is much faster than running thousands.
async function multiply(job, enlist) {
  for (let first = 0; first < size; first += 500) {
    const ids = Array.from({ length: Math.min(500, size - first) }, (_, index) => `${job.id}-${first + index}`);
    await Promise.all([...ids.map((id) => redis.copy(queue.toKey(job.id), queue.toKey(id))), enlist(ids)]);
  }
}

async function complete(options) {
  const job = await queue.add('mail', { to: 'someone@example.com' }, options);
  const worker = new Worker(queue.name, async () => 'sent', { connection });
  worker.on('failed', (_, error) => assert.fail(`a successful job has failed: ${error.message}`));
  await once(worker, 'completed');
  await worker.close();
  return job;
}

async function check(name, remove, completed) {
  const started = Date.now();
  await remove();
  console.log(`${name}: ${size} jobs in ${Date.now() - started} ms`);
  assert.equal(await queue.getCompletedCount(), completed);
  assert.equal(await queue.getJobCountByTypes('failed', 'wait', 'active'), 0);
  assert.equal((await redis.keys(queue.toKey('[0-9]*'))).length, completed);
}

const asCompleted = (ids) => redis.zadd(queue.toKey('completed'), ...ids.flatMap((id) => [1, id]));
await multiply(await complete(), asCompleted);
await check('removeOnComplete', () => complete({ removeOnComplete: 10 }), 10);
await multiply(await queue.add('mail', {}), (ids) => redis.lpush(queue.toKey('wait'), ...ids));
await check('drain', () => queue.drain(), 10);
await multiply(await complete(), asCompleted);
await check('clean', () => queue.clean(0, 0, 'completed'), 0);
await queue.close();
redis.disconnect();
