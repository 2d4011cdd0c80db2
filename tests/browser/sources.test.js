// Tests how the dashboard lists a source, pauses it and resumes it.

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Site, openBrowser, openPage, picture, until } from './servers.js';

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
