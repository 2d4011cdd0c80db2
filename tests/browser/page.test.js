// Tests the dashboard in a browser: every page, untrusted keys and values, actions, tokens, and a node that restarts.

import assert from 'node:assert/strict';
import { existsSync, readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { NGINX, Site, openBrowser, openPage, picture, skipWithout, startNginx, until } from './servers.js';

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const PARTS = ['', 'trees', 'records/orders', 'records/orders?live=1', 'delivery', 'disk'];
const MARKUP = '<img src=x onerror="document.title=1">';
const ESCAPES = 'a\u001b[31m\u202eb';

let browser;
let site;
let other;
before(async () => {
  [browser, site, other] = await Promise.all([openBrowser(), Site.new('eu-west'), Site.new('us-east')]);
  const trees = '[[trees]]\nname = "orders"\n[[trees]]\nname = "carts"\n';
  const peer = (to) => `[[peers]]\nid = "${to.id}"\nurl = "http://127.0.0.1:${to.replication}"\n`;
  const sink = `[[sinks]]\nname = "to-file"\ntree = "orders"\ntype = "jsonl"\npath = "${site.dir}/orders.jsonl"\n`;
  await Promise.all([site.start(trees + peer(other) + sink), other.start(trees + peer(site))]);
  await site.put('orders', 'order-1', '{"state":"paid","id":117704279814504448}');
  await site.put('orders', 'short', 'lived', { 'Tidewire-TTL': '3600' });
  await site.put('orders', MARKUP, '=HYPERLINK("http://example.com")');
  await site.put('orders', ESCAPES, new Uint8Array([0, 255, 254]));
  const made = await fetch(`${site.url}/v1/trees/orders/streams/mail/eu`, { method: 'PUT', headers: { 'Content-Type': 'text/plain' } });
  assert.ok(made.ok, await made.text());
});
after(async () => { await Promise.all([site?.kill(), other?.kill(), browser?.close()]); });

const shows = (page) => page.locator('main .part').first().waitFor();

test('every part loads without a complaint, fits its window, and has no serious barrier', async () => {
  const windows = [[360, 780, 'light'], [1280, 900, 'dark'], [2560, 1300, 'light']];
  for (const [width, height, colorScheme] of windows) {
    const { page, context, complaints } = await openPage(browser, site.url, { width, height, colorScheme });
    for (const part of PARTS) {
      const name = `${part || 'overview'} at ${width}, ${colorScheme}`;
      await page.evaluate((hash) => { location.hash = `#/${hash}`; }, part);
      await shows(page);
      if (part === PARTS[2]) await page.getByText('order-1').waitFor();
      assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
      await picture(page, name.replaceAll(/\W+/g, '-'));
      // The widest differs in the places of things alone.
      if (width === 2560) continue;
      const wrong = await page.evaluate(`${AXE}; axe.run({ resultTypes: ['violations'] })`);
      const serious = wrong.violations.filter(({ impact }) => ['serious', 'critical'].includes(impact));
      assert.deepEqual(serious.map(({ id, nodes }) => [id, nodes[0].html]), [], name);
    }
    assert.deepEqual(complaints, [], `at ${width}`);
    await context.close();
  }
});

test('what users have written stays text', async () => {
  const { page, context, complaints } = await openPage(browser, `${site.url}/#/records/orders`);
  const row = (text) => page.getByRole('row').filter({ hasText: text });
  await row(MARKUP).getByText('=HYPERLINK("http://example.com")').waitFor();
  await row('a\u2039U+001B\u203a[31m\u2039U+202E\u203ab').getByText('00 ff fe').waitFor();
  assert.equal(await page.locator('main img').count(), 0);
  assert.match(await row('short').innerText(), /eu-west/);
  assert.doesNotMatch(await row('short').innerText(), /never/);
  await page.getByLabel('JSON').check();
  await row('order-1').getByText('"id": 117704279814504448').waitFor();
  await page.getByLabel('bytes').check();
  await row('order-1').getByText('000000  7b 22').waitFor();
  await page.getByLabel('Key or prefix').fill(MARKUP);
  await page.keyboard.press('Enter');
  await page.getByText('1 key', { exact: true }).waitFor();
  assert.ok(page.url().includes('prefix='), 'the address can be passed on');
  assert.deepEqual(complaints, []);
  await context.close();
});

test('a chart shows what it plots, its unit, its scale and its time span', async () => {
  const { page, context } = await openPage(browser, 'about:blank', { timezoneId: 'UTC' });
  const end = Date.UTC(2024, 0, 2, 12, 3);
  const lag = { lag_seconds: [0, 49, 0], lag_entries: [0, 1429, 0] };
  const sizes = { records: [0, 250, 10], conflicts: [0, 0, 0], log_bytes: [1024, 2048, 3 << 20] };
  await page.route('**/v1/status/history', (route) => route.fulfill({ json: {
    every_seconds: 10, times_ms: [end - 180_000, end - 90_000, end], free_bytes: null, full_in_seconds: null, sinks: [],
    links: [{ peer: 'us-east', direction: 'send', ...lag }], trees: [{ name: 'orders', ...sizes }], all_trees: sizes,
  } }));
  for (const [hash, name, top, zero] of [
    ['', 'Lag (time)', '49 s', '0 s'],
    ['', 'Lag (records)', '1,429', '0'],
    ['trees', 'Records written per second', '25', '0'],
    ['trees', 'Conflicts per 10 s', '', '0'],
    ['trees', 'Log size', '3.0 MiB', '0 B'],
    ['disk', 'Total log size', '3.0 MiB', '0 B'],
  ]) {
    await page.goto(`${site.url}/#/${hash}`);
    const chart = page.locator('figure').filter({ has: page.getByText(`${name}, last 3 min`, { exact: true }) });
    await chart.getByRole('img', { name: `${name}, last 3 min: peak ${top || zero}, latest` }).waitFor();
    assert.deepEqual(await chart.locator('.values span').allTextContents(), [top, zero], name);
    assert.deepEqual(await chart.locator('.times span').allTextContents(), ['2024-01-02 12:00:00', '2024-01-02 12:03:00'], name);
  }
  await context.close();
});

test('a record shows the time of its write, and its version only as a tooltip', async () => {
  const version = (await fetch(`${site.url}/v1/trees/orders/keys/short`)).headers.get('Tidewire-Version');
  const time = new Date(Number(BigInt(version.split('@')[0]) >> 16n)).toISOString().slice(11, 23);
  const { page, context } = await openPage(browser, `${site.url}/#/records/orders?prefix=short`, { timezoneId: 'UTC' });
  assert.ok((await page.getByTitle(`Version ${version}`).innerText()).endsWith(time));
  assert.doesNotMatch(await page.locator('main').innerText(), /\d{18}/);
  await context.close();
});

test('a sink shows where it writes', async () => {
  const { page, context } = await openPage(browser, site.url);
  const file = `${site.dir}/orders.jsonl`;
  await page.locator('.node').filter({ hasText: 'to-file' }).getByText(file).waitFor();
  await page.goto(`${site.url}/#/delivery`);
  await page.getByRole('row', { name: /^to-file/ }).getByText(file).waitFor();
  await context.close();
});

test('#/readers opens the Replication and delivery page', async () => {
  const { page, context } = await openPage(browser, `${site.url}/#/readers`);
  await page.getByRole('heading', { name: 'Sinks' }).waitFor();
  assert.equal(await page.locator('nav [aria-current]').innerText(), 'Replication and delivery');
  await context.close();
});

test('the policy refuses scripts and styles that are not files of the page', async () => {
  const { page, context } = await openPage(browser, site.url);
  await shows(page);
  const done = await page.evaluate(() => {
    const tried = [];
    for (const make of [
      () => { document.body.insertAdjacentHTML('beforeend', '<b id="html"></b>'); },
      () => { const script = document.createElement('script'); script.textContent = 'window.ran = 1'; document.body.append(script); },
      () => { const style = document.createElement('style'); style.textContent = 'body { color: rgb(1, 2, 3) }'; document.head.append(style); },
    ]) {
      try { make(); } catch (error) { tried.push(error.name); }
    }
    return [window.ran, document.getElementById('html'), getComputedStyle(document.body).color === 'rgb(1, 2, 3)', tried.length > 0];
  });
  assert.deepEqual(done, [undefined, null, false, true]);
  await context.close();
});

test('a write shows by itself, also in the live tail', async () => {
  const { page, context } = await openPage(browser, site.url);
  const keys = page.getByRole('row', { name: /^carts/ }).getByRole('cell').first();
  await keys.waitFor();
  await site.put('carts', 'cart-1', 'one');
  await page.getByRole('row', { name: /^carts 1 / }).waitFor();
  const follows = page.waitForResponse(/changes/);
  await page.goto(`${site.url}/#/records/carts?live=1`);
  await follows;
  // The quickest of some: a busy machine holds up one or the other.
  const took = [];
  for (let number = 2; number < 12 && !took.some((ms) => ms < 1_000); number += 1) {
    const begun = performance.now();
    await site.put('carts', `cart-${number}`, 'two');
    await page.getByRole('row', { name: `cart-${number} ` }).waitFor();
    took.push(performance.now() - begun);
  }
  if (process.env.TIDEWIRE_ACCEPTANCE === 'full') assert.ok(took.some((ms) => ms < 1_000), `${took} ms`);
  await context.close();
});

test('it says that the server is gone, goes on when it is back, and misses no change', async () => {
  const { page, context } = await openPage(browser, `${site.url}/#/records/carts?live=1`);
  await page.getByText('Waiting for the next change').waitFor();
  await site.put('carts', 'before', '1');
  await page.getByRole('row', { name: /before/ }).waitFor();
  await site.kill();
  await page.getByRole('alert').getByText('The node is not responding. The data below is from').waitFor();
  await picture(page, 'gone');
  await site.start();
  await site.put('carts', 'after', '1');
  await page.getByRole('alert').waitFor({ state: 'hidden' });
  await page.getByRole('row', { name: /after/ }).waitFor();
  assert.equal(await page.getByRole('row', { name: /before/ }).count(), 1);
  await context.close();
});

test('a page that nobody looks at asks for nothing', async () => {
  const { page, context } = await openPage(browser, site.url);
  await shows(page);
  const look = (isHidden) => page.evaluate((hidden) => {
    Object.defineProperty(document, 'hidden', { value: hidden, configurable: true });
    document.dispatchEvent(new Event('visibilitychange'));
  }, isHidden);
  let asked = 0;
  page.on('request', () => { asked += 1; });
  await look(true);
  await new Promise((done) => { setTimeout(done, 2_500); });
  assert.equal(asked, 0);
  await look(false);
  await until('it asks again', () => asked > 0);
  await context.close();
});

test('everything can be done with the keyboard, and nothing changes before it is confirmed', async () => {
  const { page, context } = await openPage(browser, site.url);
  await shows(page);
  const focused = () => page.evaluate(() => document.activeElement.textContent);
  await page.keyboard.press('Tab');
  assert.equal(await focused(), 'Skip to content');
  for (let at = 0; at < 5; at += 1) await page.keyboard.press('Tab');
  assert.equal(await focused(), 'Replication and delivery');
  await page.keyboard.press('Enter');
  const pause = page.getByRole('row', { name: /^to-file/ }).getByRole('button', { name: 'Pause' });
  await pause.focus();
  await page.keyboard.press('Enter');
  await page.getByText(`tidewire sinks pause to-file --tree orders --url ${site.url}`).waitFor();
  assert.equal(await focused(), 'Cancel');
  await page.keyboard.press('Escape');
  assert.notEqual((await site.status()).sinks[0].state, 'paused');
  await page.keyboard.press('Enter');
  await page.getByRole('dialog').getByRole('button', { name: 'Pause' }).focus();
  await page.keyboard.press('Enter');
  await page.getByText('Paused to-file.').waitFor();
  assert.equal((await site.status()).sinks[0].state, 'paused');
  await page.keyboard.press('Enter');
  await page.getByRole('row', { name: /^to-file/ }).getByRole('button', { name: 'Resume' }).waitFor();
  await context.close();
});

test('a tree can be compared with that of another site', async () => {
  const { page, context } = await openPage(browser, `${site.url}/#/trees/carts`);
  await page.getByText('Compare with another site').click();
  await page.getByRole('button', { name: 'Compare with us-east' }).click();
  await page.getByText('us-east had the same data (').waitFor();
  const { digest } = await (await fetch(`${site.url}/v1/trees/carts/digest`)).json();
  assert.equal(await page.getByText(digest).count(), 2, 'the digest of each site');
  await picture(page, 'compared');
  await page.getByText(`tidewire verify carts --peer us-east --url ${site.url}`).waitFor();
  await context.close();
});

test('differences come with the command that repairs them', async () => {
  const { page, context } = await openPage(browser, `${site.url}/#/trees/carts`);
  const command = `tidewire verify carts --peer us-east --repair --dry-run --url ${site.url}`;
  const differences = [{ key_base64: '/w==', description: 'item 3 of stream "mail"', reason: 'different', here: null, there: null }];
  await page.route('**/verify?*', (route) => route.fulfill({ json: { keys: 9, differences, left_out: 0, digests: { here: '1', there: '2' } } }));
  await page.getByText('Compare with another site').click();
  await page.getByRole('button', { name: 'Compare with us-east' }).click();
  await page.getByText('item 3 of stream "mail"').waitFor();
  await page.getByText(command).waitFor();

  await page.route((url) => url.pathname === '/v1/status', async (route) => {
    const status = await (await route.fetch()).json();
    status.trees.find((tree) => tree.name === 'carts').comparisons = [{ peer: 'us-east', every_seconds: 3600, age_seconds: 5, differences: 2 }];
    await route.fulfill({ json: status });
  });
  await page.getByText('2 differing keys').waitFor();
  assert.equal(await page.getByText(command).count(), 2);
  await page.unrouteAll({ behavior: 'ignoreErrors' });
  await context.close();
});

test('the overview lists notices with their advice', async () => {
  const { page, context } = await openPage(browser, site.url);
  const json = await (await fetch(`${site.url}/v1/status`)).json();
  json.problems = [{ kind: 'writes_dropped', severity: 'notice', subject: {}, description: 'writes were dropped', advice: 'repair the site' }];
  await page.route((url) => url.pathname === '/v1/status', (route) => route.fulfill({ json }));
  await page.locator('.notices').getByText('writes were dropped').waitFor();
  await page.locator('.notices').getByText('repair the site').waitFor();
  json.problems = [{ kind: 'catching_up', severity: 'notice', blocks_readiness: true, subject: {}, description: `up to ${BigInt(Date.now()) << 16n} ${MARKUP}` }];
  await page.locator('.notices').getByText(/up to .*\d:\d\d\.\d{3} <img/).waitFor();
  await page.locator('#state').getByText('Not ready').waitFor();
  await context.close();
});

test('the overview shows memory and latency, and warns before a disk is full or a reader falls off', async () => {
  await site.put('carts', 'timed', '1');
  const [json, history] = [await site.status(), await (await fetch(`${site.url}/v1/status/history`)).json()];
  json.trees[0].log.falls_off = [{ consumer: 'peer us-east', in_seconds: 7200, bytes: 9 }];
  const { page, context } = await openPage(browser, 'about:blank');
  await page.route('**/v1/status?*', (route) => route.fulfill({ json }));
  await page.route('**/v1/status/history', (route) => route.fulfill({ json: { ...history, full_in_seconds: 10_800, free_bytes: 9 } }));
  await page.goto(site.url);
  for (const text of [/MiB of \d/, /s median/, 'in 3 h', 'Free disk space', '9 B']) await page.locator('.vitals').getByText(text).waitFor();
  await page.getByText('peer us-east falls off the log in 2 h').waitFor();
  await context.close();
});

test('working links are folded into one line, and empty parts are left out', async () => {
  const { page, context } = await openPage(browser, `${other.url}/#/delivery`);
  await page.getByText('4 working links').click();
  await page.getByRole('row', { name: /^eu-west carts outgoing/ }).waitFor();
  assert.equal(await page.getByRole('heading', { name: /Sinks|Named readers|Dead letters/ }).count(), 0);
  await context.close();
});

test('a consumer shows how far it is, and can be paused', async () => {
  const streams = `${site.url}/v1/trees/orders/streams`;
  const send = async (method, path, body, type = 'application/json') => {
    const answer = await fetch(`${streams}/${path}`, { method, headers: { 'Content-Type': type }, body });
    assert.ok(answer.ok, `${path}: ${await answer.text()}`);
  };
  await send('PUT', '__ds/subscriptions/mailer', JSON.stringify({ type: 'pull-wake', streams: ['mail/eu'], from: 'beginning' }));
  await send('POST', 'mail/eu', 'one', 'text/plain');
  const { page, context } = await openPage(browser, `${site.url}/#/delivery`);
  const row = page.getByRole('row', { name: /^mailer/ });
  await row.getByText('mail/eu: 0 of 1').waitFor();
  await row.getByRole('button', { name: 'Pause' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Pause' }).click();
  await page.getByText('Paused mailer.').waitFor();
  await page.getByRole('button', { name: 'Close' }).click();
  await row.getByRole('button', { name: 'Skip item' }).waitFor();
  await picture(page, 'consumer');
  await context.close();
});

test('where the server asks for a token, so does the page, and keeps it in its tab alone', async () => {
  const guarded = await Site.new('guarded');
  const [all, reader] = ['a-token-for-everything', 'a-token-for-readers'];
  writeFileSync(join(guarded.dir, 'all'), all, { mode: 0o600 });
  writeFileSync(join(guarded.dir, 'reader'), reader, { mode: 0o600 });
  try {
    await guarded.start(`[[trees]]\nname = "orders"\n[[tokens]]\nname = "reader"\nfile = "${guarded.dir}/reader"\nrole = "read"\n`,
      `token_file = "${guarded.dir}/all"`);
    const { page, context } = await openPage(browser, guarded.url);
    const refusal = async (token, method, path) =>
      (await (await fetch(guarded.url + path, { method, headers: { Authorization: `Bearer ${token}` } })).json()).error.message;
    const give = async (token) => {
      await page.getByLabel('Token', { exact: true }).fill(token);
      await page.keyboard.press('Enter');
    };
    await page.getByText('This node requires an access token').waitFor();
    await picture(page, 'token');
    await give('a-wrong-token-for-this');
    await page.getByText(await refusal('a-wrong-token-for-this', 'GET', '/v1/status')).waitFor();
    await give(reader);
    await page.getByText('No problems').waitFor();
    assert.deepEqual(await page.evaluate(() => [localStorage.length, document.cookie, sessionStorage.length]), [0, '', 1]);
    const tab = await context.newPage();
    await tab.goto(guarded.url);
    await tab.getByText('This node requires an access token').waitFor();
    await context.close();
  } finally {
    await guarded.kill();
  }
});

test('counts are exact, and a list that is cut short says so', async (t) => {
  const node = await Site.new('many');
  t.after(() => node.kill());
  await node.start(Array.from({ length: 11 }, (_, at) => `[[trees]]\nname = "t${10 + at}"\n`).join(''));
  const send = async (method, path, body) => {
    const answer = await fetch(`${node.url}/v1/trees/t20/${path}`, { method, body: JSON.stringify(body) });
    assert.ok(answer.ok, await answer.text());
  };
  const { page, context } = await openPage(browser, 'about:blank');
  const follows = page.waitForResponse(/changes/);
  await page.goto(`${node.url}/#/records/t20?live=1`);
  await follows;
  await send('POST', 'batch', { ops: Array.from({ length: 500 }, (_, at) => ({ op: 'set', key: `k${at}`, value: 'v' })) });
  await page.getByText('500 changes since the live tail started. The newest 200 are shown').waitFor();

  await page.goto(`${node.url}/#/records/t20`);
  await page.getByRole('button', { name: 'Load more' }).evaluate((button) => { button.click(); button.click(); });
  await page.getByText('First 100 keys').waitFor();
  await page.getByRole('button', { name: 'Load more' }).click();
  await page.getByText('First 150 keys').waitFor();
  assert.equal(new Set(await page.locator('.key').allTextContents()).size, 150);

  await send('PUT', 'streams/__ds/subscriptions/mailer', { type: 'pull-wake', streams: [...'abcdefg'] });
  await page.goto(`${node.url}/#/delivery`);
  await page.getByText('Consumers and streams are shown for 10 of 11 trees.').waitFor();
  await page.getByLabel('Add a tree').selectOption('t20');
  await page.getByRole('row', { name: /^mailer/ }).getByText('and 2 more streams').waitFor();

  const digests = { here: '1', there: '2' };
  await page.route('**/verify?*', (route) => route.fulfill({ json: { keys: 9, differences: [], left_out: 4, digests } }));
  await page.goto(`${site.url}/#/trees/carts`);
  await page.getByText('Compare with another site').click();
  await page.getByRole('button', { name: 'Compare with us-east' }).click();
  await page.getByText('About 4 keys could not be compared').waitFor();
  await context.close();
});

test('the dashboard works behind nginx, also under a sub-path and a host name', { skip: skipWithout(NGINX, 'nginx') }, async (t) => {
  const node = await Site.new('proxied');
  t.after(() => node.kill());
  await node.start('[[trees]]\nname = "orders"\n', 'names = ["dashboard.test"]');
  const nginx = await startNginx(`location / { proxy_pass ${node.url}; }`);
  t.after(nginx.stop);
  const nested = await startNginx(`location / { return 404; } location /a/b/ { proxy_pass ${node.url}/; proxy_set_header Host $host; }`);
  t.after(nested.stop);
  // Over plain HTTP, a browser sends Sec-Fetch-Site to the address but not to the name.
  const urls = ['127.0.0.1', 'dashboard.test'].flatMap((host) => [`http://${host}:${nginx.port}`, `http://${host}:${nested.port}/a/b`]);
  for (const [number, url] of urls.entries()) {
    const { page, context } = await openPage(browser, 'about:blank');
    const failed = [];
    page.on('response', (response) => { if (!response.ok()) failed.push(response.url()); });
    const follows = page.waitForResponse(/changes/);
    await page.goto(`${url}/#/records/orders?live=1`);
    await follows;
    await node.put('orders', `order-${number}`, 'paid');
    await page.getByRole('row', { name: `order-${number} ` }).waitFor();
    await page.getByRole('link', { name: 'Disk' }).click();
    await page.getByRole('button', { name: 'Trim log' }).click();
    await page.getByText(`tidewire gc orders --url ${url}`, { exact: true }).waitFor();
    await page.getByRole('dialog').getByRole('button', { name: 'Trim log' }).click();
    await page.getByText(/^Trimmed /).waitFor();
    assert.deepEqual(failed, []);
    if (url === urls.at(-1)) {
      await node.kill();
      await page.locator('#stale').getByText('The node is not responding.').waitFor();
    }
    await context.close();
  }
});

/** Seconds of processor time that a process has taken. */
const taken = (pid) => readdirSync(`/proc/${pid}/task`)
  .reduce((sum, thread) => sum + Number(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8').split(' ')[0]) / 1e9, 0);

test('ten open pages cost the server less than a hundredth of a core', { skip: skipWithout(existsSync('/proc/self/schedstat'), '/proc/self/schedstat') }, async () => {
  const SECONDS = 6;
  const during = async (isEnough = () => true) => {
    const [before, begun] = [taken(site.process.pid), performance.now()];
    await new Promise((done) => { setTimeout(done, SECONDS * 1000); });
    await until('the pages ask often enough', isEnough);
    return (taken(site.process.pid) - before) / ((performance.now() - begun) / 1000);
  };
  const alone = await during();
  const pages = await Promise.all(Array.from({ length: 10 }, () => openPage(browser, site.url)));
  await Promise.all(pages.map(({ page }) => shows(page)));
  let asked = 0;
  for (const { page } of pages) page.on('request', () => { asked += 1; });
  const watched = await during(() => asked >= 10 * SECONDS / 3);
  await Promise.all(pages.map(({ context }) => context.close()));
  const cost = watched - alone;
  console.log(`ten pages cost ${(cost * 100).toFixed(2)} % of a core, beside ${(alone * 100).toFixed(2)} % without them`);
  assert.ok(cost < 0.01, `${cost} of a core`);
});
