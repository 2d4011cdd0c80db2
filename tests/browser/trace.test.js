// Tests tracing a key, the list of conflicts, and the links between other sites, in the dashboard and on the command line.

import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { createInterface } from 'node:readline';
import { after, before, test } from 'node:test';
import { Site, openBrowser, openPage, picture, until } from './servers.js';

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

let browser;
let eu;
let us;
let ap;

const peerAction = async (site, peer, action) => assert.ok((await fetch(`${site.url}/v1/admin/peers/${peer.id}/${action}`, { method: 'POST' })).ok);
const valueOn = async (site, key) => (await fetch(`${site.url}/v1/trees/orders/keys/${key}`)).text();
const tidewire = (...words) => spawnSync(process.env.TIDEWIRE, [...words, '--url', eu.url], { encoding: 'utf8' });
const sitesInTrace = (key) => JSON.parse(tidewire('trace', 'orders', key, '--json').stdout).sites;

// Leaves one conflict, which eu-west lost, and ap-south dead without the key `late`.
before(async () => {
  [browser, eu, us, ap] = await Promise.all([openBrowser(), Site.new('eu-west'), Site.new('us-east'), Site.new('ap-south')]);
  const peer = (to) => `[[peers]]\nid = "${to.id}"\nurl = "http://127.0.0.1:${to.replication}"\n`;
  const sink = `[[sinks]]\nname = "to-file"\ntree = "orders"\ntype = "jsonl"\npath = "${eu.dir}/orders.jsonl"\nkey_prefixes = ["order-"]\n`;
  const sites = [eu, us, ap];
  await Promise.all(sites.map((site) =>
    site.start(`[[trees]]\nname = "orders"\n${sites.filter((other) => other !== site).map(peer).join('')}${site === eu ? sink : ''}`)));
  // The count of the last hour begins with the first sample.
  await until('the history has begun', async () => (await (await fetch(`${eu.url}/v1/status/history`)).json()).times_ms.length > 0);
  for (const other of [us, ap]) await peerAction(eu, other, 'pause');
  await eu.put('orders', 'order-1', 'cancelled');
  await us.put('orders', 'order-1', 'paid');
  for (const other of [us, ap]) await peerAction(eu, other, 'resume');
  await until('the sites agree', async () => await valueOn(eu, 'order-1') === 'paid');
  await until('ap-south has reported the winner', () => sitesInTrace('order-1').every(({ state }) => state === 'has'));
  await ap.kill();
  await eu.put('orders', 'late', 'news');
  // The dashboard fetches a trace only once.
  await until('us-east has confirmed the key', () => sitesInTrace('late').some(({ site, state }) => site === us.id && state === 'has'));
});
after(async () => {
  await browser?.close();
  await Promise.all([eu, us, ap].map((site) => site?.kill()));
});

async function assertAccessible(page) {
  const { violations } = await page.evaluate(`${AXE}; axe.run({ resultTypes: ['violations'] })`);
  assert.deepEqual(violations.filter(({ impact }) => ['serious', 'critical'].includes(impact)).map(({ id, nodes }) => [id, nodes[0].html]), []);
}

test('the count of conflicts leads to the write that lost', async () => {
  const { page, context, complaints } = await openPage(browser, `${eu.url}/#/trees`);
  await page.getByRole('row', { name: /^orders/ }).getByRole('link', { name: '1', exact: true }).click();
  await page.getByText('1 write in the log lost to a concurrent write').waitFor();
  assert.match(await page.getByRole('row', { name: /^order-1/ }).innerText(), /cancelled.*eu-west.* on us-east/s);
  await assertAccessible(page);
  await picture(page, 'conflicts');
  await page.goto(`${eu.url}/#/records/orders?prefix=late&conflicts=1`);
  await page.getByText('The log contains no conflicts for late.').waitFor();
  assert.deepEqual(complaints, []);
  await context.close();
});

test('a trace shows who has a key, and why a site lacks it', async () => {
  await until('the link is down', async () => (await eu.status()).peers.some(({ id, direction, state }) => id === ap.id && direction === 'send' && state === 'connecting'));
  const { page, context, complaints } = await openPage(browser, `${eu.url}/#/records/orders`);
  await page.getByRole('row', { name: /^late/ }).getByRole('button', { name: 'Trace' }).click();
  const trace = page.getByRole('region', { name: 'Trace of late' });
  for (const name of [/^us-east has it/, /^ap-south lacks it From eu-west: connecting/, /^sink to-file left out/]) await trace.getByRole('row', { name }).waitFor();
  await assertAccessible(page);
  await picture(page, 'trace');
  await page.setViewportSize({ width: 360, height: 780 });
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), 'it fits a phone');
  await page.getByLabel('Key or prefix').fill('<b>never</b>');
  await page.getByRole('button', { name: 'Trace key' }).click();
  await page.getByRole('region', { name: 'Trace of <b>never</b>' }).getByText('No write of this key').waitFor();
  await page.getByRole('button', { name: 'Close' }).click();
  assert.equal(await page.locator('.trace').count(), 0);
  assert.deepEqual(complaints, []);
  await context.close();
});

test('the overview shows that two other sites have lost their link', async () => {
  const { page, context } = await openPage(browser, eu.url);
  const links = page.getByRole('region', { name: 'Links between other sites' });
  for (const name of [/^us-east . ap-south orders connecting since/, /^ap-south . us-east orders connecting since/]) await links.getByRole('row', { name }).waitFor();
  await picture(page, 'remote-links');
  await context.close();
});

test('a retirement that waits for another site is not shown as done', async () => {
  const { page, context } = await openPage(browser, 'about:blank');
  await page.route('**/retire', (route) => route.fulfill({ json: { state: 'blocked', sites: [], obstacles: ['us-east is away'], warnings: [] } }));
  await page.goto(eu.url);
  await page.getByText('If ap-south is permanently lost').click();
  await page.locator('.down').getByRole('button', { name: 'Retire site' }).click();
  await page.getByText(`tidewire peers retire ap-south --url ${eu.url}`).waitFor();
  await page.getByRole('dialog').getByRole('button', { name: 'Retire site' }).click();
  await page.getByText('us-east is away').waitFor();
  assert.equal(await page.getByText('The retirement is complete.').count(), 0);
  await page.unrouteAll({ behavior: 'ignoreErrors' });
  await context.close();
});

test('the command line shows the same trace and the same conflict', async () => {
  const [known, unknown] = [tidewire('trace', 'orders', 'late'), tidewire('trace', 'orders', 'never')];
  assert.deepEqual([known.status, unknown.status], [0, 1], known.stderr + unknown.stderr);
  assert.match(known.stdout, /^ap-south +lacks it +link from eu-west: connecting/m);
  const watch = spawn(process.env.TIDEWIRE, ['watch', 'orders', '--conflicts', '--url', eu.url]);
  const [line] = await once(createInterface(watch.stdout), 'line', { signal: AbortSignal.timeout(30_000) }).finally(() => watch.kill());
  const { key, value, version, winner } = JSON.parse(line);
  const current = (await fetch(`${eu.url}/v1/trees/orders/keys/order-1`)).headers.get('Tidewire-Version');
  assert.deepEqual([key, value, version.split('@')[1], winner], ['order-1', 'cancelled', 'eu-west', current]);
});
