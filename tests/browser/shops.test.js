// Tests the pages of a hub with twelve shops, of which two are connected and one of the others has a backlog.

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Site, ageIncomingLinks, editStatus, openBrowser, picture, runAction, secretOf, signIn, until, visit } from './servers.js';

const SHOPS = Array.from({ length: 12 }, (_, at) => `shop-${10 + at}`);
/** The last by name, so that only its backlog can put it first. */
const BEHIND = SHOPS.at(-1);
const tree = (name) => `[[trees]]\nname = "${name}"\n`;

let browser;
let hub;
let shops = [];
before(async () => {
  [browser, hub, ...shops] = await Promise.all([openBrowser(), ...['hub', SHOPS[0], SHOPS[1], BEHIND].map((id) => Site.new(id))]);
  // A new hub is not ready while it waits for the tree of a shop, so only those that start have one.
  const hasTree = (id) => shops.some((shop) => shop.id === id);
  const entry = (id) => `[[peers]]\nid = "${id}"\ndial = "in"\nexpect_every = "7d"\n`
    + `rights = [{ tree = "catalogue", write = false }${hasTree(id) ? `, { tree = "${id}" }` : ''}]\n`;
  const hubConfig = [
    ...['catalogue', 'sales', ...SHOPS.filter(hasTree)].map(tree), ...SHOPS.map(entry),
    hub.addToken('admin', 'admin'), hub.addToken('limited', 'read', ['catalogue']),
    '[[sources]]\nname = "collect"\ntype = "trees"\ntree = "sales"\nfrom = "shop-*"\n',
  ].join('');
  const shopConfig = (id) => `${tree('catalogue')}${tree(id)}[[peers]]\nid = "hub"\nurl = "http://127.0.0.1:${hub.replication}"\n`
    + `dial = "out"\nrights = [{ tree = "catalogue", read = false }, { tree = "${id}" }]\n`;
  await Promise.all([hub.start(hubConfig), ...shops.map((shop) => shop.start(shopConfig(shop.id)))]);
  await shops[2].put(BEHIND, 'sale-1', 'x'.repeat(3_000), { 'Tidewire-Replicas': '2' });
  await shops[2].kill();
  await until('the hub notices', async () => (await hub.status()).edges.filter(({ state }) => state === 'connected').length === 2);
  await hub.put(BEHIND, 'commands/1', 'close at 18:00');
});
after(async () => {
  await browser?.close();
  await Promise.all([hub, ...shops].map((site) => site?.kill()));
});

const open = (context, fragment, token = 'admin') => visit(context, browser, `${hub.url}/#/${fragment}`, { secret: secretOf(token) });

test('absent shops are away and not down, also with a token for one tree and on the Disk page', async (context) => {
  const limited = await open(context, '', 'limited');
  await limited.locator('.edges').getByText('10 away, 2 connected').waitFor();
  assert.equal(await limited.locator('main .bad, main .danger').count(), 0);
  assert.doesNotMatch(await limited.locator('main').innerText(), /record behind/, 'the backlog is in another tree');
  await picture(limited, 'shops-limited');

  const page = await open(context, `disk/${BEHIND}`);
  assert.equal(await page.getByRole('row', { name: new RegExp(`^peer ${BEHIND}`) }).locator('.badge').innerText(), 'away');
  assert.equal(await page.locator('main .danger').count(), 0);
});

test('one write for a shop that has been away for minutes is one record that is seconds old', async (context) => {
  const page = await visit(context, browser, 'about:blank');
  await ageIncomingLinks(page);
  await page.goto(hub.url);
  await signIn(page, secretOf('admin'));
  const cell = page.locator(`.edges tr[data-key="${BEHIND}"] [data-head="Unsent"]`);
  assert.match(await cell.innerText(), /^1 record behind \(([\d.]+ s|[1-7] min)\)$/);
  await page.locator('.map').getByText(`${BEHIND} lacks 1 record`).waitFor();
});

test('the map shows that shops are away, and the one with a backlog comes first', async (context) => {
  const page = await open(context, '');
  const box = page.locator('.map .node', { hasText: '12 edge sites' });
  assert.equal(await box.locator('.badge').innerText(), '10 away');
  assert.equal(await box.locator('.badge.good').count(), 0);
  assert.equal(await page.locator('.edges tbody th').first().innerText(), BEHIND);
  await picture(page, 'shops');
});

test('a shop can be compared in its own tree, but not in a shared one', async (context) => {
  const page = await open(context, 'trees');
  await page.locator('.tree-catalogue').waitFor();
  assert.equal(await page.locator('.tree-catalogue .compare').count(), 0);
  await page.goto(`${hub.url}/#/trees/${SHOPS[0]}`);
  await page.locator(`.tree-${SHOPS[0]}`).getByText('Compare with another site').click();
  await page.getByRole('button', { name: `Compare with ${SHOPS[0]}` }).click();
  await page.getByText(`${SHOPS[0]} had the same data`).waitFor();
});

test('the health of a shop is unknown while it is away, or runs a release that sends no report', async (context) => {
  const page = await open(context, 'delivery');
  const health = (id) => page.locator(`.edges tr[data-key="${id}"] [data-head="Health"]`);
  await health(SHOPS[0]).getByText('ok', { exact: true }).waitFor();
  assert.equal(await health(BEHIND).innerText(), 'unknown');
  await editStatus(page, ({ edges }) => {
    for (const edge of edges) edge.release = '0.6';
  });
  await health(SHOPS[0]).getByText('unknown').waitFor();
});

test('a trace shows an absent shop as away', async (context) => {
  await hub.put('catalogue', 'price-1', '12');
  const page = await open(context, 'records/catalogue');
  await page.getByRole('row', { name: /^price-1/ }).getByRole('button', { name: 'Trace' }).click();
  const link = page.locator(`.trace tr[data-key="${BEHIND}"] [data-head="Link"]`);
  assert.match(await link.innerText(), /^From hub: away( since [\d: -]+)?$/);
  assert.equal(await link.locator('.bad').count(), 0);
});

test('a peer of a hub shows the hub\'s broken links, but not those to absent shops', async (context) => {
  const [head, office, warehouse] = await Promise.all(['head', 'office', 'warehouse'].map((id) => Site.new(id)));
  context.after(() => Promise.all([head.kill(), office.kill()]));
  const peer = ({ id, replication }) => `[[peers]]\nid = "${id}"\nurl = "http://127.0.0.1:${replication}"\n`;
  const shop = `[[peers]]\nid = "${BEHIND}"\ndial = "in"\nexpect_every = "7d"\nrights = [{ tree = "catalogue", write = false }]\n`;
  await Promise.all([head.start(tree('catalogue') + peer(office) + peer(warehouse) + shop), office.start(tree('catalogue') + peer(head))]);
  const page = await visit(context, browser, office.url);
  await page.locator('.remote').getByText('head \u2192 warehouse').waitFor();
  assert.doesNotMatch(await page.locator('.remote').innerText(), /shop/);
});

test('a source that collects the shops lists the trees that are not current', async (context) => {
  const page = await open(context, 'delivery');
  await page.getByRole('row', { name: /^collect sales trees shop-\* running .*2 changes applied/ }).waitFor();
  const json = await hub.status();
  json.sources[0].tables = [{ name: BEHIND, state: 'halted', problem: 'a key is too long' }];
  await page.route((url) => url.pathname === '/v1/status', (route) => route.fulfill({ json }));
  await page.getByRole('table', { name: 'collect: 1 tree not current' }).getByRole('row', { name: `${BEHIND} halted a key is too long` }).waitFor();
});

test('a sealed shop stays listed, and can be resumed', async (context) => {
  await hub.send('POST', `/v1/admin/peers/${SHOPS[5]}/seal`);
  const page = await open(context, '');
  await page.locator('#state').getByText('1 site sealed').waitFor();
  const dialog = await runAction(page.getByRole('row', { name: new RegExp(`^${SHOPS[5]} sealed`) }), 'Resume replication');
  await dialog.getByText(`Resumed ${SHOPS[5]}.`).waitFor();
});
