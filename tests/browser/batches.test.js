// Tests how the dashboard shows sagas and incomplete batches across trees.

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Site, openBrowser, openPage, picture } from './servers.js';

let browser;
let eu;

before(async () => {
  [browser, eu] = await Promise.all([openBrowser(), Site.new('eu-west')]);
  await eu.start('[[trees]]\nname = "orders"\n[[trees]]\nname = "stock"\n');
});
after(async () => {
  await browser?.close();
  await eu?.kill();
});

test('a tree shows its open sagas, its held parts and a partial seed', async () => {
  const part = { ops: [{ op: 'set', key: 'order-17', value: 'open' }] };
  const prepared = await fetch(`${eu.url}/v1/sagas/checkout-17/prepare?timeout=1h`,
    { method: 'POST', body: JSON.stringify({ trees: { orders: part, stock: part } }) });
  assert.equal(prepared.status, 200, await prepared.text());
  const { page, context, complaints } = await openPage(browser, `${eu.url}/#/trees/orders`);
  await page.getByRole('row', { name: /^checkout-17.*eu-west.*orders, stock/ }).waitFor();
  await page.getByRole('definition').filter({ hasText: /^cross-tree$/ }).waitFor();

  // The simulation tests when a site reports these, so they are added to the real status here.
  const status = await eu.status();
  Object.assign(status.trees[0], {
    held_parts: [{ origin: 'us-east', partner: 'stock', hlc: '1', bytes: 2048, waited_seconds: 40 }],
    partially_seeded: { 'us-east': '1' },
    stuck_batch: 'the disk does not respond',
  });
  await page.route((url) => url.pathname === '/v1/status', (route) => route.fulfill({ json: status }));
  await page.getByRole('row', { name: /^us-east.*stock.*KiB.*40/ }).waitFor();
  await page.getByRole('definition').filter({ hasText: /parts of batches from us-east/ }).waitFor();
  await page.getByRole('definition').filter({ hasText: 'the disk does not respond' }).waitFor();
  await picture(page, 'batches');
  assert.deepEqual(complaints, []);
  await context.close();
});
