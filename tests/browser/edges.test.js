// Tests the pages of a hub with 200 shops, of which some are overdue, one is connected and the rest are away.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { Site, openBrowser, openPage, picture, until } from './servers.js';

const SHOPS = Array.from({ length: 200 }, (_, at) => `shop-${at + 1}`);
const OVERDUE = SHOPS.slice(186);
const TREE = '[[trees]]\nname = "catalogue"\n';

test('a hub with 200 shops shows a summary, with the overdue ones first', async (context) => {
  const [hub, shop, browser] = await Promise.all([Site.new('hub'), Site.new(SHOPS[0]), openBrowser()]);
  context.after(() => Promise.all([hub.kill(), shop.kill(), browser.close()]));
  const entry = (id) => `[[peers]]\nid = "${id}"\ndial = "in"\nexpect_every = "${OVERDUE.includes(id) ? '1s' : '7d'}"\nrights = [{ tree = "catalogue", write = false }]\n`;
  await hub.start(TREE + SHOPS.map(entry).join(''));
  await shop.start(`${TREE}[[peers]]\nid = "hub"\nurl = "http://127.0.0.1:${hub.replication}"\ndial = "out"\nsend = false\n`);
  await hub.put('catalogue', 'coffee', '3.20');
  await until('all that are overdue are reported', async () => (await hub.status()).health.reasons.length === OVERDUE.length);

  const { page, complaints } = await openPage(browser, hub.url);
  const summary = '14 overdue, 185 away, 1 connected';
  await page.locator('.edges').getByText(summary).waitFor();
  assert.deepEqual(await page.locator('.edges tbody .badge').allTextContents(), Array(10).fill('overdue'));
  assert.equal(await page.locator('.down').count(), 0);
  assert.equal(await page.locator('.map .node').count(), 2);
  assert.ok(await page.evaluate(() => document.body.scrollHeight) < 2200, 'the page stays short');
  await picture(page, 'edge-sites');

  await page.locator('.edges').getByRole('link', { name: 'All 200' }).click();
  await page.locator('.edges').getByText('1 connected site').waitFor();
  assert.equal(await page.locator('.edges tbody tr:visible').count(), 199);
  await picture(page, 'edge-sites-all');
  assert.deepEqual(complaints, []);

  const lines = execFileSync(process.env.TIDEWIRE, ['status', '--url', hub.url], { encoding: 'utf8' }).split('\n');
  const first = lines.indexOf(`200 edge sites: ${summary}`);
  assert.ok(first > 0 && lines[first + 2].includes('overdue') && lines.length < 40, lines.join('\n'));
});
