// Reserves loopback ports for the tests in JavaScript, by the rule that scripts/ports.sh describes.

import { spawnSync } from 'node:child_process';
import { chmodSync, closeSync, mkdirSync, openSync } from 'node:fs';
import { createServer } from 'node:net';

const FOLDER = '/tmp/tidewire-ports';
const [FIRST_PORT, BLOCKS, BLOCK_SIZE] = [20_000, 240, 50];

/**
 * Locks a block until this process ends. Returns false if another process has it.
 * @param {number} firstPort
 * @returns {boolean}
 */
function lockBlock(firstPort) {
  const path = `${FOLDER}/${firstPort}`;
  if (mkdirSync(FOLDER, { recursive: true })) chmodSync(FOLDER, 0o1777);
  let descriptor;
  try {
    try {
      descriptor = openSync(path, 'wx');
      chmodSync(path, 0o644);
    } catch (error) {
      if (error.code !== 'EEXIST') throw error;
      descriptor = openSync(path, 'r');
    }
  } catch (error) {
    if (error.code === 'EACCES') return false;
    throw error;
  }
  // Node has no flock(2). The lock belongs to the open file, so it outlasts the program that takes it.
  const { status, error } = spawnSync('flock', ['--nonblock', '3'], { stdio: ['ignore', 'ignore', 'inherit', descriptor], timeout: 60_000 });
  if (status === 0 || error?.code === 'ENOENT') return true;
  closeSync(descriptor);
  if (error) throw error;
  return false;
}

/**
 * @param {number} port
 * @returns {Promise<boolean>}
 */
const canBind = (port) => new Promise((done) => {
  const probe = createServer((socket) => socket.destroy());
  probe.once('error', () => done(false)).listen(port, '127.0.0.1', () => probe.close(() => done(true)));
});

/** @returns {AsyncGenerator<number>} */
async function* reservedPorts() {
  for (let offset = 0; offset < BLOCKS; offset += 1) {
    const firstPort = FIRST_PORT + ((process.pid + offset) % BLOCKS) * BLOCK_SIZE;
    if (!lockBlock(firstPort)) continue;
    for (let port = firstPort; port < firstPort + BLOCK_SIZE; port += 1) {
      if (await canBind(port)) yield port;
    }
  }
}

const ports = reservedPorts();

/**
 * Returns a free port, which stays reserved until this process ends.
 * @returns {Promise<number>}
 */
export async function freePort() {
  const { value, done } = await ports.next();
  if (done) throw new Error(`no block of ports is free; see who holds the locks in ${FOLDER}`);
  return value;
}
