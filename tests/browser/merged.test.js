// Tests how the dashboard shows counters and collections.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { after, before, test } from 'node:test';
import { Site, openBrowser, openPage, picture, until } from './servers.js';

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

let browser;
let eu;
let us;

/** Writes a batch, and returns whether both sites have it. */
async function write(site, ...ops) {
  const answer = await fetch(`${site.url}/v1/trees/shop/batch`,
    { method: 'POST', body: JSON.stringify({ ops }), headers: { 'Tidewire-Replicas': '2', 'Tidewire-Wait': '30000' } });
  return answer.status === 200;
}

before(async () => {
  [browser, eu, us] = await Promise.all([openBrowser(), Site.new('eu-west'), Site.new('us-east')]);
  const config = (peer) => `[[trees]]\nname = "shop"\n[[peers]]\nid = "${peer.id}"\nurl = "http://127.0.0.1:${peer.replication}"\n`;
  await Promise.all([eu.start(config(us), 'redis = "127.0.0.1:0"'), us.start(config(eu))]);
  // The first merged value is refused until the peer has connected.
  await until('the sites are linked', () => write(eu, { op: 'add', key: '..', elements: ['<b>book</b>'] }));
  const scores = Object.fromEntries(Array.from({ length: 60 }, (_, at) => [`player-${at}`, 100 - at]));
  assert.ok(await write(eu, { op: 'increment', key: 'views', by: 3 }, { op: 'set_scores', key: 'board', scores }));
  assert.ok(await write(us, { op: 'increment', key: 'views', by: 4 }));
});
after(async () => {
  await browser?.close();
  await Promise.all([eu, us].map((site) => site?.kill()));
});

test('Records shows the type of a merged value, its elements, and the total of each site', async () => {
  const { page, context, complaints } = await openPage(browser, `${eu.url}/#/records/shop`);
  const record = (name) => page.locator('.records').getByRole('row', { name });
  const panel = page.locator('.elements');
  assert.match(await record(/^views/).innerText(), /counter\s+7/);
  await record(/^views/).getByRole('button', { name: 'Totals' }).click();
  await panel.getByRole('row', { name: /^eu-west.*3$/ }).waitFor();
  await panel.getByRole('row', { name: /^us-east.*4$/ }).waitFor();
  const { violations } = await page.evaluate(`${AXE}; axe.run({ resultTypes: ['violations'] })`);
  assert.deepEqual(violations.filter(({ impact }) => ['serious', 'critical'].includes(impact)).map(({ id }) => id), []);
  await picture(page, 'totals');

  assert.match(await record(/^board/).innerText(), /sorted set\s+60 members/);
  await record(/^board/).getByRole('button', { name: 'Elements' }).click();
  await panel.getByRole('button', { name: 'Load more elements' }).click();
  await panel.getByRole('row', { name: /^player-0\b.*100$/ }).waitFor();
  assert.deepEqual(await panel.getByRole('rowheader').allInnerTexts(), Array.from({ length: 60 }, (_, at) => `player-${59 - at}`));

  await record(/^\.\./).getByRole('button', { name: 'Elements' }).click();
  await panel.getByText('<b>book</b>').waitFor();
  assert.deepEqual(complaints, []);
  await context.close();
});

test('the live tail names the element that changed, and the page names features and the Redis address', async () => {
  const { page, context, complaints } = await openPage(browser, `${eu.url}/#/records/shop?live=1`);
  await until('the tail shows a change', async () => {
    await write(us, { op: 'increment', key: 'stock', element: 'pens', by: 5 });
    return await page.getByRole('row', { name: /^stock \u203a pens.*incremented by 5/ }).count() > 0;
  });
  await picture(page, 'merged-tail');
  await page.getByText(`Redis clients connect to ${(await eu.status()).listen.redis}`).waitFor();
  await until('a new counter turns on merged deadlines', async () => {
    await write(eu, { op: 'increment', key: `visits-${performance.now()}`, by: 1 });
    return (await eu.status()).trees[0].features.includes('deadlines');
  });
  await page.goto(`${eu.url}/#/trees/shop`);
  await page.getByRole('definition').filter({ hasText: /^merge, deadlines$/ }).waitFor();
  assert.deepEqual(complaints, []);
  await context.close();
});
