// Tests the map with 2 and 12 real sites, a mailbox peer that stops, and commands that are copied from a secured site.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { after, before, test } from 'node:test';
import { Site, openBrowser, openPage, picture } from './servers.js';

const TREE = '[[trees]]\nname = "orders"\n';
const NAMES = ['eu-west', 'us-east', 'ap-south', 'sa-east', 'af-south', 'ca-central', 'me-central', 'eu-north', 'us-west', 'ap-east', 'eu-south', 'warehouse-with-a-very-long-name'];

let browser;
before(async () => { browser = await openBrowser(); });
after(() => browser?.close());

async function newSites(context, number) {
  const sites = await Promise.all(NAMES.slice(0, number).map((name) => Site.new(name)));
  context.after(() => Promise.all(sites.map((site) => site.kill())));
  return sites;
}

async function open(context, url) {
  const opened = await openPage(browser, url);
  opened.context.setDefaultTimeout(120_000);
  context.after(() => opened.context.close());
  return opened;
}

const peersOf = (site, sites) => sites.filter((other) => other !== site)
  .map(({ id, replication }) => `[[peers]]\nid = "${id}"\nurl = "http://127.0.0.1:${replication}"\n`).join('');
const node = (page, name) => page.locator('.map .node').filter({ has: page.getByText(name, { exact: true }) });

/** Checks that the boxes are all on the first screen, and that none covers another. */
async function assertLayout(page, number) {
  const boxes = await page.evaluate(() => [...document.querySelectorAll('.map .node')].map((box) => box.getBoundingClientRect().toJSON()));
  assert.equal(boxes.length, number);
  const { width, height } = page.viewportSize();
  for (const [at, a] of boxes.entries()) {
    assert.ok(a.width > 150 && a.left >= 0 && a.right <= width && a.bottom <= height, JSON.stringify(a));
    assert.ok(boxes.slice(0, at).every((b) => a.right <= b.left || b.right <= a.left || a.bottom <= b.top || b.bottom <= a.top), JSON.stringify(a));
  }
}

test('the map of two sites shows a sink, the tables of a source, and the lag of a lost peer', async (context) => {
  const sites = await newSites(context, 2);
  const sink = (site) => `[[sinks]]\nname = "export"\ntree = "orders"\ntype = "jsonl"\npath = "${site.dir}/orders.jsonl"\nstreams = ["mail/**"]\nowner = "eu-west"\n`;
  await Promise.all(sites.map((site) => site.start(TREE + peersOf(site, sites) + sink(site))));
  const { page, complaints } = await open(context, sites[0].url);
  await node(page, 'us-east').getByText('caught up').waitFor();
  await node(page, 'export').getByText('stream items to').waitFor();
  await sites[1].kill();
  await sites[0].put('orders', 'order-1', 'paid');
  await node(page, 'us-east').and(page.locator('.bad')).getByText(/records? behind/).waitFor();
  await page.getByText('If us-east is permanently lost').click();
  await page.locator('.down button.danger', { hasText: 'Retire site' }).waitFor();
  assert.equal(await page.locator('button.danger', { hasText: 'Reconnect' }).count(), 0);

  const tables = [{ name: 'public.orders', state: 'current' }, { name: 'public.items', state: 'copying', rows: 1200, estimated_rows: 5000 }];
  const source = { name: 'from-shop', tree: 'orders', type: 'postgres', upstream: 'db.example/shop', state: 'snapshot', applied: 1200, tables };
  const json = { ...await sites[0].status(), sources: [source] };
  await page.route('**/v1/status?*', (route) => route.fulfill({ json }));
  await node(page, 'from-shop').getByText('1 of 2 tables current').waitFor();
  await assertLayout(page, 4);
  await picture(page, 'map-2');
  await node(page, 'from-shop').click();
  await page.getByRole('row', { name: 'public.items copying 1,200 of about 5,000' }).waitFor();
  await picture(page, 'source-tables');
  assert.deepEqual(complaints, []);
});

test('the map of twelve sites fits the first screen, and marks a lost site and its links', async (context) => {
  const sites = await newSites(context, 12);
  await Promise.all(sites.map((site) => site.start(TREE + peersOf(site, sites))));
  const { page, complaints } = await open(context, sites[0].url);
  await page.getByText('55 of 55 known to work').waitFor();
  await assertLayout(page, 12);
  await picture(page, 'map-12');
  await sites[2].kill();
  await node(page, 'ap-south').and(page.locator('.bad')).waitFor();
  await page.locator('.pair.bad[data-key="ap-south us-east"]').waitFor({ state: 'attached' });
  await picture(page, 'map-12-lost');
  await page.setViewportSize({ width: 360, height: 780 });
  await page.locator('.nodes-list .node').nth(11).waitFor();
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth));
  await picture(page, 'map-12-narrow');
  assert.deepEqual(complaints, []);
});

test('a mailbox peer that has stopped is not shown as streaming', async (context) => {
  const [near, far] = await newSites(context, 2);
  writeFileSync(`${near.dir}/secret`, 'the-secret-that-both-sites-of-this-test-share');
  for (const site of [near, far]) mkdirSync(`${site.dir}/in`);
  const config = (own, other) => `${TREE}[[peers]]\nid = "${other.id}"\n`
    + `mailbox = { type = "dir", send = "${other.dir}/in", receive = "${own.dir}/in", secret_file = "${near.dir}/secret", interval = "100ms" }\n`;
  await Promise.all([near.start(config(near, far)), far.start(config(far, near))]);
  await far.kill();
  await near.put('orders', 'order-1', 'paid');
  const { page } = await open(context, near.url);
  await node(page, 'us-east').getByText('awaiting receipt').waitFor();
  assert.doesNotMatch(await page.locator('main').innerText(), /streaming/);
  await picture(page, 'map-mailbox');
  await node(page, 'us-east').click();
  await page.getByRole('row', { name: /outgoing.*awaiting receipt/ }).waitFor();
  assert.doesNotMatch(await page.locator('main').innerText(), /streaming/);
});

test('a command from a site with tokens runs as it was copied, once a profile is set', async (context) => {
  const [site] = await newSites(context, 1);
  const token = 'a-token-of-sufficient-length';
  writeFileSync(`${site.dir}/token`, token);
  writeFileSync(`${site.dir}/profile.toml`, `[[sites]]\nname = "${site.id}"\nurl = "${site.url}"\nreplication = "http://127.0.0.1:${site.replication}"\ntoken_file = "token"\n`);
  await site.start(TREE, `token_file = "${site.dir}/token"`);
  const { page } = await open(context, `${site.url}/#/disk`);
  await page.getByLabel('Token', { exact: true }).fill(token);
  await page.keyboard.press('Enter');
  await page.getByRole('button', { name: 'Trim log' }).click();
  await page.getByRole('dialog').getByText('TIDEWIRE_PROFILE').waitFor();
  await picture(page, 'secured-command');
  const words = (await page.locator('dialog .command code').innerText()).split(' ').slice(1);
  const run = (env) => execFileSync(process.env.TIDEWIRE, words, { env, stdio: 'pipe' });
  assert.throws(() => run({}), /token/);
  run({ TIDEWIRE_PROFILE: `${site.dir}/profile.toml` });
});
