// Tests how the dashboard lists a source, pauses it and resumes it.

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Site, editStatus, openBrowser, openPage, picture, until, visit } from './servers.js';

let browser;
let site;
let brokers;

before(async () => {
  [browser, site] = await Promise.all([openBrowser(), Site.new('eu-west')]);
  // A site that is never started provides an address at which nothing listens.
  brokers = new URL((await Site.new('unused')).url).host;
  await site.start('[[trees]]\nname = "orders"\n[[sources]]\nname = "from-shop"\ntree = "orders"\ntype = "kafka"\n'
    + `brokers = "${brokers}"\ntopic = "shop"\n`);
});
after(async () => {
  await browser?.close();
  await site?.kill();
});

test('a source is listed with its topic, and can be paused and resumed', async () => {
  const { page, context, complaints } = await openPage(browser, `${site.url}/#/delivery`);
  const row = page.getByRole('row', { name: /^from-shop orders kafka/ });
  await row.getByText(`topic shop at ${brokers}`, { exact: true }).waitFor();
  for (const [name, isPaused] of [[/Pause/, true], [/Resume/, false]]) {
    await row.getByRole('button', { name }).click();
    await page.getByRole('dialog').getByRole('button', { name }).click();
    await until(`${name} takes effect`, async () => ((await site.status()).sources[0].state === 'paused') === isPaused);
    await page.keyboard.press('Escape');
  }
  await row.getByRole('button', { name: /Pause/ }).waitFor();
  await picture(page, 'sources');
  assert.deepEqual(complaints, []);
  await context.close();
});

test('the standby of an unreachable owner shows neither a lag nor tables as current', async (context) => {
  const [owner, standby] = await Promise.all(['owner', 'standby'].map((id) => Site.new(id)));
  context.after(() => Promise.all([owner.kill(), standby.kill()]));
  const config = (own, other) => `[[trees]]\nname = "orders"\n[[peers]]\nid = "${other.id}"\nurl = "http://127.0.0.1:${other.replication}"\n`
    + `[[sinks]]\nname = "to-file"\ntree = "orders"\ntype = "jsonl"\npath = "${own.dir}/orders.jsonl"\nowner = "owner"\n`;
  await Promise.all([owner.start(config(owner, standby)), standby.start(config(standby, owner))]);
  const page = await visit(context, browser, `${standby.url}/#/delivery`);
  const sink = page.getByRole('row', { name: /^to-file orders jsonl/ });
  await sink.locator('.good', { hasText: 'standby' }).waitFor();
  await owner.kill();
  await until('the loss is reported', async () => (await standby.status()).problems.some(({ kind }) => kind === 'sink_owner_unreachable'), 120_000);
  await sink.locator('.warn', { hasText: 'owner unreachable' }).waitFor();
  assert.equal(await sink.locator('[data-head="Lag"]').innerText(), 'unknown');

  const [source] = (await site.status()).sources;
  await editStatus(page, (status) => {
    status.sources = [{ ...source, state: 'standby', problem: 'the owner is unreachable', tables: [{ name: 'items', state: 'current' }] }];
  });
  await page.getByRole('row', { name: /^items last known: current/ }).waitFor();
  await page.goto(`${standby.url}/#/`);
  await page.getByText(/problems?, owner is unreachable/).waitFor();
  assert.doesNotMatch(await page.locator('main').textContent(), /owner delivers|1 table current/);
});
