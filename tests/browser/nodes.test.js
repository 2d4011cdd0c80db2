// Tests how the dashboard shows the nodes of a site, hands the site over, and follows a failover.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { after, before, test } from 'node:test';
import { Site, openBrowser, openPage, picture, until, visit } from './servers.js';

let browser;
let a;
let b;

before(async () => {
  [browser, a, b] = await Promise.all([openBrowser(), Site.new('eu-west'), Site.new('eu-west')]);
  for (const [name, node] of Object.entries({ a, b })) {
    node.configure(`[[trees]]\nname = "orders"\n[stores.shared]\ntype = "dir"\npath = "${a.dir}/store"\n`
      + `[site]\nstore = "shared"\nnode = "${name}"\nurl = "${node.url}"\n`);
  }
  execFileSync(process.env.TIDEWIRE, ['site', 'init', '-c', a.config]);
  await a.start();
  await b.start();
  // The owner looks for standbys only twice a minute, unless it is asked for them.
  await until('b stands by', async () => (await (await fetch(`${a.url}/v1/admin/nodes`)).json()).standbys.length > 0);
});
after(async () => {
  await browser?.close();
  await Promise.all([a?.kill(), b?.kill()]);
});

test('a standby serves the dashboard, which lists the nodes and hands the site over', async () => {
  const { page, context } = await openPage(browser, b.url);
  await page.getByRole('row', { name: /^a owner serving/ }).waitFor();
  const standby = page.getByRole('row', { name: /^b standby ready/ });
  await standby.waitFor();
  await picture(page, 'nodes');
  await standby.getByRole('button', { name: /Hand/ }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Hand over' }).click();
  await page.getByText('The handover has started').waitFor();
  await page.keyboard.press('Escape');
  await page.getByRole('row', { name: /^b owner serving/ }).waitFor();
  await context.close();
});

test('each problem of a node is listed once, and a missing standby is pointed out', async () => {
  // The server's own tests cover when it reports a problem, so this one is added to the real status.
  const status = await b.status();
  const problem = 'standby c cannot take over: the disk is full';
  const standby = { name: 'c', version: status.version, missing_bytes: 9, settings_differ: false, age_seconds: 3, problem: 'the disk is full' };
  const problems = [{ kind: 'standby_failing', subject: { node: 'c' }, severity: 'degraded', since_ms: 1, description: problem }];
  Object.assign(status, { uptime_seconds: 600, health: { state: 'degraded', reasons: [problem] }, problems });
  Object.assign(status.node, { problems: [problem], standbys: [standby] });
  const { page, context, complaints } = await openPage(browser, b.url);
  await page.route((url) => url.pathname === '/v1/status', (route) => route.fulfill({ json: status }));
  await page.getByRole('row', { name: /^c standby cannot take over/ }).waitFor();
  assert.equal(await page.getByRole('listitem').filter({ hasText: problem }).count(), 1);
  assert.equal(await page.getByRole('button', { name: /Hand/ }).count(), 0);
  await picture(page, 'nodes-problem');

  standby.problem = undefined;
  status.problems = ['b', 'c'].map((node) => ({ ...problems[0], kind: 'node_unfit', subject: { node } }));
  await page.getByRole('row', { name: /^b owner unfit/ }).waitFor();
  await page.getByRole('row', { name: /^c standby unfit/ }).waitFor();

  Object.assign(status.node, { problems: [], standbys: [] });
  Object.assign(status, { health: { state: 'ok', reasons: [] }, problems: [] });
  await page.getByText('No standby').waitFor();
  assert.deepEqual(complaints, []);
  await context.close();
});

test('the page of a standby outlasts the loss of the owner, and names the new one', async (context) => {
  const nodes = async () => (await a.send('GET', '/v1/admin/nodes')).json();
  await until('one node stands by', async () => (await nodes().catch(() => undefined))?.standbys.length > 0);
  const [lost, standby, name] = (await nodes()).owner.name === 'a' ? [a, b, 'b'] : [b, a, 'a'];
  const page = await visit(context, browser, standby.url);
  await page.getByRole('row', { name: new RegExp(`^${name} standby`) }).waitFor();
  await lost.kill();
  await page.getByRole('row', { name: new RegExp(`^${name} owner serving`) }).waitFor();
  await page.locator('#stale').waitFor({ state: 'hidden' });
  await page.getByText('The last takeover took').waitFor();
});
