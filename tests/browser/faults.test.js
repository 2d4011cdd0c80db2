// Injects one fault per test and checks that the Overview page names its cause without scrolling.

import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { Site, Wire, listening, openBrowser, openPage, picture, until } from './servers.js';

const ORDERS = '[[trees]]\nname = "orders"\n';
const peer = (id, port) => `[[peers]]\nid = "${id}"\nurl = "http://127.0.0.1:${port}"\n`;

let browser;
const running = [];
before(async () => { browser = await openBrowser(); });
// The pages first: one that asks a server that is gone would fail.
after(async () => {
  await browser?.close();
  await Promise.all(running.map((site) => site.kill()));
});

async function site(id) {
  const made = await Site.new(id);
  running.push(made);
  return made;
}

/** The only card on the first screen. The node reports some faults only once they have lasted. */
async function theCause(page) {
  const card = page.locator('.causes .card');
  await card.first().waitFor({ timeout: 90_000 });
  assert.equal(await card.count(), 1, await page.locator('.causes').innerText());
  assert.ok((await card.boundingBox()).y < 400, 'it is on the first screen');
  return card;
}

test('a link that was cut names the site behind it', async () => {
  const [near, far] = [await site('eu-west'), await site('us-east')];
  const wire = await Wire.to(far.replication);
  await Promise.all([far.start(ORDERS + peer('eu-west', near.replication)), near.start(ORDERS + peer('us-east', wire.port))]);
  const { page } = await openPage(browser, near.url);
  await page.getByText('2 working').waitFor();
  wire.cut();
  await near.put('orders', 'order-1', 'paid');
  await page.locator('.down').getByRole('row', { name: /^us-east orders connecting.*1 record behind/ }).waitFor();
  await picture(page, 'cut');
});

test('a broker that is away is named with its sink', async () => {
  const near = await site('eu-west');
  const broker = `127.0.0.1:${(await site('nobody')).http}`;
  await near.start(`${ORDERS}[[sinks]]\nname = "to-kafka"\ntree = "orders"\ntype = "kafka"\nbrokers = "${broker}"\n`);
  await near.put('orders', 'order-1', 'paid');
  const { page } = await openPage(browser, near.url);
  const card = await theCause(page);
  await card.getByRole('heading', { name: /^Sink .*: to-kafka/ }).waitFor();
  await card.getByText(broker).first().waitFor();
});

test('a file that cannot be written names the sink', async () => {
  const near = await site('eu-west');
  const file = join(near.dir, 'file');
  writeFileSync(file, '');
  await near.start(`${ORDERS}[[sinks]]\nname = "to-file"\ntree = "orders"\ntype = "jsonl"\npath = "${file}/orders.jsonl"\n`);
  await near.put('orders', 'order-1', 'paid');
  const { page } = await openPage(browser, near.url);
  const card = await theCause(page);
  assert.match(await card.getByRole('heading').innerText(), /^Sink .*: to-file/);
  assert.ok((await card.innerText()).includes(file), 'with the reason of the destination');
  await picture(page, 'sink');
});

test('a peer that is gone and holds a gigabyte of the log is named with what it holds', async () => {
  const [near, far] = [await site('eu-west'), await site('us-east')];
  // A new site is not ready until it has reached its peer.
  await Promise.all([far.start(ORDERS + peer('eu-west', near.replication)), near.start(ORDERS + peer('us-east', far.replication))]);
  await far.kill();
  const value = 'x'.repeat(1_000_000);
  for (let number = 0; number < 1_000; number += 1) await near.put('orders', `order-${number % 10}`, value);
  const { page } = await openPage(browser, near.url);
  const row = page.locator('.down').getByRole('row', { name: /^us-east .* 95\d MiB/ });
  await row.getByText('If us-east is permanently lost').click();
  await row.getByRole('button', { name: 'Seal site' }).click();
  await page.getByText(`tidewire peers seal us-east --url ${near.url}`).waitFor();
  await page.getByRole('dialog').getByRole('button', { name: 'Seal site' }).click();
  await page.getByText(/^Sealed us-east, and released .* of log/).waitFor();
  await page.getByRole('button', { name: 'Close' }).click();
  await page.locator('#state').getByText('1 site sealed').waitFor();
  await picture(page, 'sealed');
});

test('a record that is refused is named by its origin, and can be given up', async () => {
  const [near, far] = [await site('eu-west'), await site('us-east')];
  await Promise.all([
    near.start(`[limits]\nmax_record_bytes = "1KiB"\n${ORDERS}${peer('us-east', far.replication)}`),
    far.start(ORDERS + peer('eu-west', near.replication)),
  ]);
  await far.put('orders', 'large', 'x'.repeat(3_000));
  await until('it is set aside', async () => (await near.status()).peers.some((link) => link.dead_letters));
  const { page } = await openPage(browser, near.url);
  const card = await theCause(page);
  await card.getByRole('heading', { name: 'Dead letters: orders' }).waitFor();
  await page.getByRole('link', { name: 'Replication and delivery' }).click();
  const row = page.getByRole('row', { name: /large/ });
  await row.getByText('max_record_bytes').waitFor();
  await row.getByText(/^us-east\//).waitFor();
  await picture(page, 'letters');
  await row.getByRole('button', { name: 'Replay' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Replay' }).click();
  await page.getByText('Failed:').waitFor();
  await page.keyboard.press('Escape');
  await row.getByRole('button', { name: 'Drop' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Drop' }).click();
  await page.getByText('It will never be applied on this site.').waitFor();
  await until('it is gone', async () => !(await near.status()).peers.some((link) => link.dead_letters));
});

test('a record that the destination of a sink refuses names the sink', async (context) => {
  const receiver = createServer((request, answer) => request.resume().on('end', () => answer.writeHead(422).end()));
  context.after(() => receiver.close().closeAllConnections());
  const [near, port] = [await site('eu-west'), await listening(receiver)];
  await near.start(`${ORDERS}[[sinks]]\nname = "to-shop"\ntree = "orders"\ntype = "http"\nurl = "http://127.0.0.1:${port}/hook?key=s3cret"\n`);
  await near.put('orders', 'order-1', 'paid');
  const { page } = await openPage(browser, near.url);
  const card = await theCause(page);
  await card.getByRole('heading', { name: 'Sink halted: to-shop' }).waitFor();
  assert.match(await card.innerText(), /422/);
  assert.equal(await page.locator('.map .destination').innerText(), `127.0.0.1:${port}`);
  assert.doesNotMatch(await page.locator('body').innerText(), /s3cret/);
});

test('a sink of stream items shows its patterns, and only a sink of keys offers a replay', async (context) => {
  const receiver = createServer((request, answer) => request.resume().on('end', () => answer.writeHead(422).end()));
  context.after(() => receiver.close().closeAllConnections());
  const [near, port] = [await site('eu-west'), await listening(receiver)];
  const sink = (name) => `[[sinks]]\nname = "${name}"\ntree = "orders"\ntype = "http"\nurl = "http://127.0.0.1:${port}/${name}"\n`;
  await near.start(`${ORDERS}${sink('keys')}${sink('items')}streams = ["mail/**", "outbox/*"]\nowner = "eu-west"\n`);
  // Only records from the log can be skipped, so the sinks must have finished their first scans.
  await until('the sinks run', async () => (await near.status()).sinks.filter(({ state }) => state === 'caught_up').length === 2);
  await near.put('orders', 'order-1', 'paid');
  const made = await fetch(`${near.url}/v1/trees/orders/streams/mail/eu`, { method: 'PUT', body: 'hello', headers: { 'Content-Type': 'text/plain' } });
  assert.ok(made.ok, await made.text());
  for (const name of ['keys', 'items']) {
    await until(`${name} skips its record`, async () => {
      const { state, reason } = (await near.status()).sinks.find((each) => each.name === name);
      const dot = state === 'halted' && reason?.match(/eu-west\/\d+\/\d+/)?.[0];
      return dot && (await fetch(`${near.url}/v1/admin/sinks/${name}/skip?dot=${dot}`, { method: 'POST' })).ok;
    });
  }
  const { page } = await openPage(browser, `${near.url}/#/delivery`);
  await page.getByRole('row', { name: /^items orders/ }).getByText('Streams: mail/**, outbox/*').waitFor();
  for (const [name, replays] of [['keys', 1], ['items', 0]]) {
    const letters = page.locator(`[data-key="orders/${name}"]`);
    await letters.getByRole('button', { name: 'Drop' }).waitFor();
    assert.equal(await letters.getByRole('button', { name: 'Replay' }).count(), replays);
  }
});

test('backups that keep failing are shown with their cause, and can be accepted', async () => {
  const near = await site('eu-west');
  await near.start(`${ORDERS}[backup]\ndir = "${near.dir}/backups"\n`);
  mkdirSync(join(near.dir, 'backups'), { recursive: true });
  writeFileSync(join(near.dir, 'backups/daily'), '');
  for (let attempt = 0; attempt < 2; attempt += 1) await fetch(`${near.url}/v1/admin/backup?name=daily`, { method: 'POST' });
  const { page } = await openPage(browser, near.url);
  const card = await theCause(page);
  await card.getByText('tidewire problems explain backup.failing').waitFor();
  await page.locator('.vitals').getByText('2 failed attempts').waitFor();
  await card.getByRole('button', { name: 'Accept' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Accept' }).click();
  await page.getByText('No problems').waitFor();
});

test('named readers that went away are shown with what they hold', async () => {
  const near = await site('eu-west');
  await near.start(ORDERS);
  for (const name of ['one', 'two']) await (await fetch(`${near.url}/v1/trees/orders/changes?as=${name}`)).body.cancel();
  await near.put('orders', 'order-1', 'paid');
  const { page } = await openPage(browser, `${near.url}/#/delivery`);
  for (const name of [/^one .*1 record/, /^two .*1 record/]) await page.getByRole('row', { name }).waitFor();
  await picture(page, 'named');
  await page.goto(`${near.url}/#/disk`);
  for (const name of [/^reader one .* ago/, /^reader two .* ago/]) await page.getByRole('row', { name }).waitFor();
  await page.getByText('not enough data yet').waitFor();
});
