// Servers of the binary under test, on free ports of 127.0.0.1, and a browser.

import { spawn } from 'node:child_process';
import { accessSync, closeSync, constants, mkdtempSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { createConnection, createServer } from 'node:net';
import { delimiter, join } from 'node:path';
import { chromium } from 'playwright-core';
import { freePort } from './ports.js';

const { TIDEWIRE, BROWSER_SCRATCH, CHROMIUM, BROWSER_PICTURES } = process.env;
const HOST = '127.0.0.1';

const pause = (ms) => new Promise((done) => { setTimeout(done, ms); });

/** How long anything may take on a machine that is busy. */
const PATIENCE = 90_000;

/** Asks until the answer is yes. The deadline also ends a question that gets no answer. */
export async function until(what, holds, patience = PATIENCE) {
  let timer;
  const deadline = new Promise((_, fail) => { timer = setTimeout(() => fail(new Error(`not in time: ${what}`)), patience); });
  try {
    while (!await Promise.race([deadline, holds()])) await Promise.race([deadline, pause(50)]);
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Returns the `skip` option of a test that needs something. If CI is set, its absence is an error.
 * @param {unknown} isPresent
 * @param {string} what
 * @returns {string | false}
 */
export function skipWithout(isPresent, what) {
  if (!isPresent && process.env.CI) throw new Error(`${what} is missing, and nothing may be left out when CI is set`);
  return !isPresent && `LEFT OUT: ${what} is missing`;
}

export const listening = (server) => new Promise((done, failed) => {
  server.once('error', failed).listen(0, HOST, () => done(server.address().port));
});

/** The secret of a token from `addToken`. */
export const secretOf = (name) => `the-secret-of-the-token-${name}`;

/** One site. `more` is the rest of its configuration. */
export class Site {
  constructor(id) {
    this.id = id;
    this.dir = mkdtempSync(join(BROWSER_SCRATCH, `${id}-`));
  }

  static async new(id) {
    const site = new Site(id);
    [site.http, site.replication] = [await freePort(), await freePort()];
    site.url = `http://${HOST}:${site.http}`;
    return site;
  }

  configure(more = '', listen = '') {
    if (more || !this.config) {
      this.config = join(this.dir, 'tidewire.toml');
      writeFileSync(this.config, `[cluster]\nid = "${this.id}"\ndata_dir = "${this.dir}/data"\n`
        + `[listen]\nhttp = "${HOST}:${this.http}"\nreplication = "${HOST}:${this.replication}"\n${listen}\n${more}\n`);
    }
  }

  async start(more = '', listen = '') {
    this.configure(more, listen);
    return this.launch(() => fetch(`${this.url}/readyz?sinks=false`).then((answer) => answer.status !== 503, () => false));
  }

  /** Runs the server with the file `config`, and waits until `isServing` says yes. */
  async launch(isServing) {
    const log = openSync(join(this.dir, 'log'), 'a');
    this.process = spawn(TIDEWIRE, ['serve', '-c', this.config], { stdio: ['ignore', 'ignore', log] });
    closeSync(log);
    const ended = new Promise((done) => { this.process.once('exit', () => done('ended')); });
    this.ended = ended;
    let isOver = false;
    ended.then(() => { isOver = true; });
    await until(`${this.id} serves`, async () => {
      if (isOver) throw new Error(readFileSync(join(this.dir, 'log'), 'utf8'));
      return isServing();
    }, 2 * PATIENCE);
    return this;
  }

  /** As a crash would. */
  async kill() {
    this.process?.kill('SIGKILL');
    await this.ended;
  }

  /**
   * Gives the site a token, and returns its section of the configuration. The site's own requests use the one called `admin`.
   * @param {string} name
   * @param {string} role
   * @param {string[]} [trees]
   */
  addToken(name, role, trees) {
    writeFileSync(join(this.dir, name), secretOf(name), { mode: 0o600 });
    if (name === 'admin') this.headers = { Authorization: `Bearer ${secretOf(name)}` };
    return `[[tokens]]\nname = "${name}"\nfile = "${this.dir}/${name}"\nrole = "${role}"\n${trees ? `trees = ${JSON.stringify(trees)}\n` : ''}`;
  }

  /** Sends a request that must succeed. */
  async send(method, path, body, headers = {}) {
    const answer = await fetch(this.url + path, { method, body, headers: { ...this.headers, ...headers } });
    if (!answer.ok) throw new Error(`${method} ${path}: ${await answer.text()}`);
    return answer;
  }

  async put(tree, key, value, headers = {}) {
    await this.send('PUT', `/v1/trees/${tree}/keys/${encodeURIComponent(key)}`, value, headers);
  }

  async status() {
    return (await this.send('GET', '/v1/status')).json();
  }
}

/** A way to a port that can be cut. */
export class Wire {
  #open = new Set();

  static async to(port) {
    const wire = new Wire();
    wire.server = createServer((near) => {
      const far = createConnection(port, HOST);
      for (const [one, other] of [[near, far], [far, near]]) {
        wire.#open.add(one);
        one.on('error', () => other.destroy()).on('close', () => { other.destroy(); wire.#open.delete(one); });
        one.pipe(other);
      }
    });
    wire.port = await listening(wire.server);
    // It keeps no test process alive.
    wire.server.unref();
    return wire;
  }

  cut() {
    this.server.close();
    for (const socket of this.#open) socket.destroy();
  }
}

/** The path of nginx, if it is installed. */
export const NGINX = findProgram(['nginx']);

/** Starts nginx with its default settings and the given `location` blocks. */
export async function startNginx(locations) {
  const [dir, port] = [mkdtempSync(join(BROWSER_SCRATCH, 'nginx-')), await freePort()];
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${dir}/${kind};`).join(' ');
  writeFileSync(join(dir, 'nginx.conf'), `daemon off; master_process off; pid ${dir}/pid; events {}
    http { access_log off; ${temporary} server { listen ${HOST}:${port}; ${locations} } }`);
  const child = spawn(NGINX, ['-e', join(dir, 'log'), '-c', join(dir, 'nginx.conf')], { stdio: 'ignore' });
  const ended = new Promise((done) => { child.once('exit', done); });
  await until('nginx listens', () => fetch(`http://${HOST}:${port}/healthz`).then(() => true, () => false));
  return { port, stop: () => { child.kill('SIGKILL'); return ended; } };
}

/** Returns the path of the first of these programs that is installed. */
export function findProgram(names) {
  const all = [...(process.env.PATH ?? '').split(delimiter), '/usr/sbin'].flatMap((dir) => names.map((name) => join(dir, name)));
  return all.find((path) => {
    try {
      accessSync(path, constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}

/** A browser that asks nobody but the servers here. */
export const openBrowser = () => chromium.launch({
  executablePath: CHROMIUM ?? findProgram(['chromium', 'chromium-browser', 'google-chrome', 'google-chrome-stable']),
  chromiumSandbox: process.getuid?.() !== 0,
  args: ['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync',
    '--no-proxy-server', `--host-resolver-rules=MAP dashboard.test ${HOST}`],
});

/** A page of a new tab, and everything that the browser complains about there. */
export async function openPage(browser, url, { width = 1280, height = 900, ...options } = {}) {
  const context = await browser.newContext({ viewport: { width, height }, ...options });
  context.setDefaultTimeout(PATIENCE);
  const page = await context.newPage();
  const complaints = [];
  page.on('console', (message) => { if (['error', 'warning'].includes(message.type())) complaints.push(message.text()); });
  page.on('pageerror', (error) => complaints.push(String(error)));
  await page.goto(url);
  return { page, context, complaints };
}

/** Opens a page that closes at the end of a test, and signs in if it is given a secret. */
export async function visit(test, browser, url, { secret, ...options } = {}) {
  const { page, context } = await openPage(browser, url, options);
  test.after(async () => {
    await page.unrouteAll({ behavior: 'ignoreErrors' });
    await context.close();
  });
  if (secret) await signIn(page, secret);
  return page;
}

export async function signIn(page, secret) {
  await page.getByLabel('Token', { exact: true }).fill(secret);
  await page.keyboard.press('Enter');
}

/** Presses the button of an action within `place`, and confirms it. Returns the dialog. */
export async function runAction(place, name) {
  const dialog = place.page().getByRole('dialog');
  await place.getByRole('button', { name, exact: true }).click();
  await dialog.getByRole('button', { name, exact: true }).click();
  return dialog;
}

export const isStatus = (url) => url.pathname === '/v1/status';

/** Lets `edit` change each status before the page gets it. */
export const editStatus = (page, edit) => page.route(isStatus, async (route) => {
  const response = await route.fetch();
  const json = await response.json();
  if (response.ok()) edit(json);
  await route.fulfill({ response, json });
});

/** Makes every incoming link look as if it had been down for eight minutes. The node reports that time as its lag. */
export const ageIncomingLinks = (page) => editStatus(page, ({ peers }) => {
  for (const { direction, lag } of peers) lag.seconds += direction === 'receive' ? 480 : 0;
});

/** With BROWSER_PICTURES each picture is kept there, for people. */
export async function picture(page, name) {
  if (BROWSER_PICTURES) await page.screenshot({ path: join(BROWSER_PICTURES, `${name}.png`), fullPage: true });
}
