// Tests what the dashboard says about a peer that has stopped or is sealed, and what it advises.

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Site, ageIncomingLinks, openBrowser, picture, runAction, until, visit } from './servers.js';

let browser;
before(async () => { browser = await openBrowser(); });
after(() => browser?.close());

/** Starts two sites, and waits until their links work. */
async function startPair(context) {
  const [near, far] = await Promise.all([Site.new('eu-west'), Site.new('us-east')]);
  context.after(() => Promise.all([near.kill(), far.kill()]));
  const config = ({ id, replication }) => `[[trees]]\nname = "orders"\n[[peers]]\nid = "${id}"\nurl = "http://127.0.0.1:${replication}"\n`;
  await Promise.all([near.start(config(far)), far.start(config(near))]);
  await until('both links work', async () => (await near.status()).peers.filter(({ state }) => state === 'caught_up').length === 2);
  return [near, far];
}

test('a comparison is dated, and is no longer green once the copies may differ', async (context) => {
  const [near, far] = await startPair(context);
  const page = await visit(context, browser, `${near.url}/#/trees/orders`);
  await page.getByText('Compare with another site').click();
  await page.getByRole('button', { name: 'Compare with us-east' }).click();
  await page.locator('.compare .badge.good', { hasText: 'Identical' }).waitFor();
  await page.getByRole('link', { name: 'Overview' }).click();
  await far.kill();
  await near.put('orders', 'order-1', 'paid');
  await page.getByRole('row', { name: /^orders 1 / }).waitFor();
  await page.goBack();
  await page.getByText('Compare with another site').click();
  assert.equal(await page.locator('.compare .badge.good').count(), 0);
  await page.getByText(/^As of .*\d:\d\d\. The copies may have changed since then/).waitFor();
});

test('the late result of a comparison does not replace that of a newer one', async (context) => {
  const [near] = await startPair(context);
  const page = await visit(context, browser, `${near.url}/#/trees/orders`);
  const held = Promise.withResolvers();
  await page.route('**/verify?*', held.resolve, { times: 1 });
  await page.getByText('Compare with another site').click();
  const button = page.getByRole('button', { name: 'Compare with us-east' });
  await button.click();
  const first = await held.promise;
  await button.click();
  await page.getByText('us-east had the same data').waitFor();
  await first.abort();
  await near.put('orders', 'order-1', 'paid');
  await page.getByText('(1 key)').waitFor();
  assert.match(await page.locator('.compare').innerText(), /us-east had the same data/);
});

test('a peer that stops while no write waits gets advice, with a harmless step first', async (context) => {
  const [near, far] = await startPair(context);
  await far.kill();
  const page = await visit(context, browser, near.url);
  await page.locator('.vitals').getByText('2 of 2 down').waitFor();
  assert.doesNotMatch(await page.locator('body').innerText(), /No problems|Healthy/);
  await page.locator('.down').getByText('Check that us-east is running').waitFor();
  assert.deepEqual(await page.locator('.down button:visible').allTextContents(), ['Reconnect']);
  await picture(page, 'peer-stopped');
  await page.getByText('If us-east is permanently lost').click();
  assert.deepEqual(await page.locator('.down button:visible').allTextContents(), ['Reconnect', 'Retire site', 'Seal site']);
});

test('the table and the map show the age of a write, and not how long its peer has been away', async (context) => {
  const [near, far] = await startPair(context);
  await far.kill();
  await near.put('orders', 'order-1', 'paid');
  const page = await visit(context, browser, 'about:blank');
  await ageIncomingLinks(page);
  await page.goto(near.url);
  await page.locator('.vitals').getByText('2 of 2 down').waitFor();
  await page.locator('.map').getByText('1 record behind').waitFor();
  const lags = (await page.locator('.down td, .map .node p').allTextContents()).flatMap((text) => text.match(/1 record behind \(.*?\)/) ?? []);
  assert.match(lags[0], /\d s\)/);
  assert.deepEqual(lags, [lags[0], lags[0]]);
});

test('the only peer stays listed once it is sealed, with the button that resumes it', async (context) => {
  const [near, far] = await startPair(context);
  await far.kill();
  await until('the peer is sealed', () => near.send('POST', '/v1/admin/peers/us-east/seal').then(() => true, () => false));
  const page = await visit(context, browser, near.url);
  await page.getByRole('row', { name: /^us-east .*sealed/ }).getByRole('button', { name: 'Resume replication' }).waitFor();
  await page.locator('#state').getByText('1 site sealed').waitFor();
  await page.locator('.map .node', { hasText: 'us-east' }).getByText('sealed').waitFor();
  await picture(page, 'peer-sealed');
  await page.getByRole('link', { name: 'Replication and delivery' }).click();
  await page.getByRole('listitem').filter({ hasText: 'us-east (sealed)' }).getByRole('button', { name: 'Resume replication' }).waitFor();
});

test('trimming a log that a peer holds, and resuming a sealed site, say what their commands would print', async (context) => {
  const [near, far] = await startPair(context);
  await far.kill();
  await near.put('orders', 'order-1', 'paid');
  const page = await visit(context, browser, `${near.url}/#/disk`);
  const dialog = await runAction(page.locator('main'), 'Trim log');
  await dialog.getByText(/^Trimmed 0 records/).waitFor();
  await dialog.getByText(/^It is held by (peer|site) us-east from position/).waitFor();
  await picture(page, 'trimmed');
  await page.keyboard.press('Escape');

  await near.send('POST', '/v1/admin/peers/us-east/seal');
  await page.getByRole('link', { name: 'Replication and delivery' }).click();
  await runAction(page.locator('.links'), 'Resume replication');
  await dialog.getByText('Resumed us-east.').waitFor();
  await dialog.getByText(/^Warning: .*us-east/).waitFor();
});
