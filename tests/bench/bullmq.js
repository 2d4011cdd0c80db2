// Prints the jobs per second that BullMQ adds and completes. Arguments: the folder with node_modules, a port, the number of jobs.
const { createRequire } = require('node:module');

const [packages, port, count] = process.argv.slice(2);
const { Queue, Worker } = createRequire(`${packages}/`)('bullmq');
const connection = { host: '127.0.0.1', port: Number(port) };
const BATCH = 100;

async function main() {
  const queue = new Queue('bench', { connection, defaultJobOptions: { removeOnComplete: true } });
  const worker = new Worker('bench', async () => {}, { connection, concurrency: 50 });
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
  let left = Number(count);
  const finished = new Promise((resolve, reject) => worker.on('error', reject).on('completed', () => --left || resolve()));
  const start = performance.now();
  for (let added = 0; added < count; added += BATCH) {
    await queue.addBulk(Array.from({ length: BATCH }, (_, number) => ({ name: 'job', data: { number } })));
  }
  await finished;
  console.log((count * 1000) / (performance.now() - start));
  await Promise.all([queue.close(), worker.close()]);
}

main();
