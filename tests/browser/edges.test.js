// Tests the pages of a hub with many shops: the summary, paging and search, what shops report, and the trees that a status leaves out.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { after, before, test } from 'node:test';
import { Site, openBrowser, openPage, picture, until } from './servers.js';

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const MARKUP = '<img src=x onerror="document.title=1">';
const DAY_MS = 86_400_000;
const SHOPS = Array.from({ length: 200 }, (_, at) => `shop-${at + 1}`);
const OVERDUE = SHOPS.slice(186);
const TREE = '[[trees]]\nname = "catalogue"\n';
/** The shops of `fleet`. Each has a tree of its own, and none ever starts. */
const FLEET = SHOPS.slice(0, 45);

let browser;
let fleet;
before(async () => {
  [browser, fleet] = await Promise.all([openBrowser(), Site.new('fleet')]);
  const entry = (id) => `[[trees]]\nname = "${id}"\n[[peers]]\nid = "${id}"\ndial = "in"\nexpect_every = "7d"\n`
    + `rights = [{ tree = "catalogue", write = false }, { tree = "${id}" }]\n`;
  await fleet.start(TREE + FLEET.map(entry).join(''));
});
after(() => Promise.all([fleet?.kill(), browser?.close()]));

/**
 * Opens a page of `fleet`, and records the address of each request to its API.
 * @param {import('node:test').TestContext} context
 * @param {string} fragment
 */
async function open(context, fragment) {
  const opened = await openPage(browser, 'about:blank');
  context.after(() => opened.context.close());
  const requests = [];
  opened.page.on('request', (request) => { if (request.url().includes('/v1/')) requests.push(new URL(request.url())); });
  await opened.page.goto(`${fleet.url}/#/${fragment}`);
  return { ...opened, requests };
}

/**
 * @param {Site} site
 * @param {number} number
 */
const pagedStatus = async (site, number) => (await fetch(`${site.url}/v1/status?recent=true&edges=${number}`)).json();
const isPoll = ({ pathname }) => pathname === '/v1/status';
const nextPoll = (page) => page.waitForResponse((response) => isPoll(new URL(response.url())));
const listed = (page) => page.locator('.edges tbody th:visible').allTextContents();
const position = (page, text) => page.locator('.edges').getByText(text, { exact: true }).waitFor();
const button = (page, name) => page.getByRole('button', { name, exact: true });
const searchField = (page) => page.getByLabel('Search by name');
const hasFocus = (locator) => locator.evaluate((element) => element === document.activeElement);

test('a hub with 200 shops shows a summary, with the overdue ones first', async (context) => {
  const [hub, shop] = await Promise.all([Site.new('hub'), Site.new(SHOPS[0])]);
  context.after(() => Promise.all([hub.kill(), shop.kill()]));
  const entry = (id) => `[[peers]]\nid = "${id}"\ndial = "in"\nexpect_every = "${OVERDUE.includes(id) ? '1s' : '7d'}"\nrights = [{ tree = "catalogue", write = false }]\n`;
  await hub.start(TREE + SHOPS.map(entry).join(''));
  await shop.start(`${TREE}[[peers]]\nid = "hub"\nurl = "http://127.0.0.1:${hub.replication}"\ndial = "out"\nsend = false\n`);
  await hub.put('catalogue', 'coffee', '3.20');
  await until('all that are overdue are reported', async () => (await pagedStatus(hub, 0)).edge_summary.states.overdue === OVERDUE.length);

  const { page, context: tab, complaints } = await openPage(browser, hub.url);
  context.after(() => tab.close());
  const summary = '14 overdue, 185 away, 1 connected';
  await page.locator('.edges').getByText(summary).waitFor();
  assert.deepEqual(await page.locator('.edges tbody .badge').allTextContents(), Array(10).fill('overdue'));
  assert.equal(await page.locator('.down').count(), 0);
  assert.equal(await page.locator('.map .node').count(), 2);
  await page.locator('.map .node.bad', { hasText: '200 edge sites' }).getByText('1 of 200 connected').waitFor();
  assert.equal(await page.locator('.causes .card').count(), 1);
  assert.ok(await page.evaluate(() => document.body.scrollHeight) < 2200, 'the page stays short');
  await picture(page, 'edge-sites');

  await page.locator('.edges').getByRole('link', { name: 'All 200' }).click();
  await position(page, '1 to 20 of 200');
  await picture(page, 'edge-sites-all');
  await searchField(page).fill(SHOPS[0]);
  await position(page, '1 to 20 of 111');
  assert.match(await page.locator('.edges tbody tr').first().innerText(), /^shop-1\s+connected\s.*\s\d+\.\d+\.\d+/s);
  assert.deepEqual(complaints, []);

  const lines = execFileSync(process.env.TIDEWIRE, ['status', '--url', hub.url], { encoding: 'utf8' }).split('\n');
  const first = lines.indexOf(`200 edge sites: ${summary}`);
  assert.ok(first > 0 && lines[first + 2].includes('overdue') && lines.length < 40, lines.join('\n'));
});

test('the list shows every shop once in pages of 20, and its address restores a page', async (context) => {
  const { page, requests, complaints } = await open(context, 'delivery');
  await position(page, '1 to 20 of 45');
  assert.ok(await button(page, 'Previous').isDisabled());
  const names = await listed(page);
  for (const text of ['21 to 40 of 45', '41 to 45 of 45']) {
    await button(page, 'Next').click();
    await position(page, text);
    names.push(...await listed(page));
  }
  assert.deepEqual(names.toSorted(), FLEET.toSorted());
  assert.ok(await button(page, 'Next').isDisabled() && await hasFocus(button(page, 'Next')));
  assert.ok(requests.filter(isPoll).every(({ searchParams }) => searchParams.get('edges') === '20'));
  assert.ok(!requests.some(({ pathname }) => pathname.endsWith('/history')), 'this page has no charts');

  await page.goBack();
  await position(page, '21 to 40 of 45');
  await page.reload();
  await position(page, '21 to 40 of 45');
  await page.goto(`${fleet.url}/#/delivery?offset=200`);
  await position(page, 'The list ends at 45.');
  await button(page, 'Previous').click();
  await position(page, '41 to 45 of 45');
  await page.goto(`${fleet.url}/#/delivery?offset=-3`);
  await position(page, '1 to 20 of 45');
  assert.deepEqual(complaints, []);
});

test('a search starts at the first page, and keeps its text and the focus across polls', async (context) => {
  const { page, complaints } = await open(context, 'delivery?offset=20');
  await position(page, '21 to 40 of 45');
  await searchField(page).pressSequentially('shop-4');
  await position(page, '1 to 7 of 7');
  assert.equal((await listed(page))[0], 'shop-4');
  await page.locator('.edges').getByText('45 away').waitFor();
  await nextPoll(page);
  await nextPoll(page);
  await page.keyboard.type('2');
  await position(page, '1 to 1 of 1');
  assert.equal(new URL(page.url()).hash, '#/delivery?search=shop-42');
  await page.reload();
  await position(page, '1 to 1 of 1');
  assert.equal(await searchField(page).inputValue(), 'shop-42');

  const odd = `${MARKUP} ?&#%+`;
  await searchField(page).fill(odd);
  await position(page, `No edge site has \u201c${odd}\u201d in its name.`);
  await page.getByRole('link', { name: 'Replication and delivery' }).click();
  await position(page, '1 to 20 of 45');
  assert.equal(await searchField(page).inputValue(), '');
  assert.deepEqual(complaints, []);
});

test('the answer to an older search is never shown as the result of a newer one', async (context) => {
  const { page } = await open(context, 'delivery');
  await position(page, '1 to 20 of 45');
  const held = new Map();
  await page.route(isPoll, (route) => {
    const search = new URL(route.request().url()).searchParams.get('edge_search');
    return search && !held.has(search) ? held.set(search, route) : route.continue();
  });
  for (const search of ['shop-3', 'shop-31']) {
    await searchField(page).fill(search);
    await until(`the page asks for ${search}`, () => held.has(search));
    await position(page, 'Loading\u2026');
    assert.deepEqual(await listed(page), []);
  }
  await held.get('shop-31').continue();
  await position(page, '1 to 1 of 1');
  await held.get('shop-3').continue();
  await nextPoll(page);
  assert.deepEqual(await listed(page), ['shop-31']);
  assert.ok(await page.locator('#stale').isHidden(), 'a cancelled poll is no failure');
});

test('a shop shows its release, health, certificate, pending changes and broken link, and its reports stay text', async (context) => {
  const json = await pagedStatus(fleet, 20);
  const [troubled, refused, sealed] = json.edges;
  Object.assign(troubled, {
    state: 'connected', release: '0.7.0', certificate_expires_ms: Date.now() + 12 * DAY_MS, pending: ['settings', 'certificate'],
    refusal: `cannot write ${MARKUP}`, problems: [{ cause: 'disk.full', description: `the disk is full\u202e ${MARKUP}` }],
  });
  Object.assign(refused, { state: 'connected', release: '0.6', certificate_expires_ms: Date.now() - DAY_MS });
  sealed.state = 'sealed';
  for (const link of json.peers.filter(({ id }) => id === troubled.id)) link.state = 'caught_up';
  Object.assign(json.peers.find(({ id }) => id === refused.id), { state: 'refused', reason: 'the tree is unknown there' });
  Object.assign(json.edge_summary, { states: { sealed: 1, away: 42, connected: 2 }, pending: 1, with_problems: 2 });

  const { page, complaints } = await open(context, 'delivery');
  await page.route(isPoll, (route) => route.fulfill({ json }));
  await position(page, '1 sealed, 42 away, 2 connected; 2 with problems; 1 with pending changes');
  for (const [{ id }, texts] of [
    [troubled, ['0.7.0', 'in 12 days', 'settings, certificate', `cannot write ${MARKUP}`, `the disk is full\u2039U+202E\u203a ${MARKUP}`]],
    [refused, ['0.6', 'expired', 'link refused', 'the tree is unknown there']],
    [sealed, ['sealed', 'Resume replication']],
  ]) {
    for (const text of texts) await page.locator(`.edges tr[data-key="${id}"]`).getByText(text, { exact: true }).waitFor();
  }
  assert.equal(await page.locator('main img').count(), 0);
  for (const width of [360, 800, 1280]) {
    await page.setViewportSize({ width, height: 900 });
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `too wide at ${width}`);
    await picture(page, `edge-sites-${width}`);
  }
  const { violations } = await page.evaluate(`${AXE}; axe.run({ resultTypes: ['violations'] })`);
  assert.deepEqual(violations.filter(({ impact }) => ['serious', 'critical'].includes(impact)).map(({ id }) => id), []);

  await page.getByRole('link', { name: 'Overview' }).click();
  await page.locator('.map .node.warn', { hasText: '2 of 45 connected' }).getByText('2 with problems').waitFor();
  assert.deepEqual(complaints, []);
});

test('the tree of a shop opens although the first page leaves it out', async (context) => {
  const { edges } = await pagedStatus(fleet, 20);
  const shop = FLEET.findLast((name) => edges.every(({ id }) => id !== name));
  await fleet.put(shop, 'commands/1', 'close at 18:00');
  const { page, requests, complaints } = await open(context, `trees/${shop}`);
  await page.getByRole('link', { name: `Browse records in ${shop}` }).click();
  await page.getByText('close at 18:00').waitFor();
  assert.equal(await page.getByLabel('Tree', { exact: true }).inputValue(), shop);
  await page.goBack();
  await page.getByRole('link', { name: `Show log of ${shop}` }).click();
  await page.getByRole('heading', { name: `Log of ${shop}` }).waitFor();
  assert.ok(requests.filter(isPoll).every(({ searchParams }) => searchParams.get('edge_search') === shop));

  // A shared tree needs no search.
  await page.goto(`${fleet.url}/#/trees/catalogue`);
  await page.getByRole('link', { name: 'Show log of catalogue' }).waitFor();
  await until('the page stops searching', () => !requests.findLast(isPoll).searchParams.has('edge_search'));
  await page.goto(`${fleet.url}/#/trees/${shop}`);
  await page.getByRole('heading', { name: shop, exact: true }).waitFor();
  assert.deepEqual(complaints, []);
});

test('each list of trees says what it leaves out, and totals include all shops', async (context) => {
  const { page, requests, complaints } = await open(context, '');
  await page.locator('.map').getByText('1 shared tree, 0 keys').waitFor();
  for (const name of ['Overview', 'Trees', 'Records', 'Disk']) {
    await page.locator('nav').getByRole('link', { name }).click();
    await page.getByRole('heading', { name, level: 1 }).waitFor();
    await page.getByText('The trees of 35 further edge sites are not listed.').waitFor();
  }
  assert.ok(requests.filter(isPoll).every(({ searchParams }) => searchParams.get('edges') === '10'));
  await page.getByRole('link', { name: 'Search the edge sites' }).click();
  await position(page, '1 to 20 of 45');
  assert.ok(await hasFocus(searchField(page)));

  const json = await pagedStatus(fleet, 10);
  json.edge_summary.log_bytes = 5 * 2 ** 40;
  await page.route(isPoll, (route) => route.fulfill({ json }));
  await page.locator('nav').getByRole('link', { name: 'Disk' }).click();
  await page.locator('[data-key="Total log size"]').getByText('5.0 TiB').waitFor();
  assert.deepEqual(complaints, []);
});

test('a hub with two shops gives each a place on the map, and lists all trees', async (context) => {
  const hub = await Site.new('small');
  context.after(() => hub.kill());
  await hub.start(TREE + SHOPS.slice(0, 2).map((id) => `[[peers]]\nid = "${id}"\ndial = "in"\nexpect_every = "7d"\n`).join(''));
  const { page, context: tab, complaints } = await openPage(browser, hub.url);
  context.after(() => tab.close());
  await page.locator('.edges tr[data-key="shop-2"]').getByRole('button', { name: 'Pause replication' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Pause replication' }).click();
  await page.locator('.map .node', { hasText: 'shop-2' }).getByText('paused').waitFor();
  await page.locator('.map .node', { hasText: 'shop-1' }).getByText('away').waitFor();
  assert.equal(await page.getByText('further edge site').count(), 0);
  assert.deepEqual(complaints, []);
});
