// Unit tests for the dashboard's formatting and its grouping of problems. They need no browser.

import assert from 'node:assert/strict';
import { test } from 'node:test';

// The page reads its own address when it loads.
globalThis.location = new URL('http://127.0.0.1/');
const from = (name) => import(`${process.env.PAGE_FILES}/${name}`);
const { affects, bytes, dump, escaped, exactMoment, indented, millisOf, moment, quoted, sentence, span, visible, withTimes } = await from('words.js');
const { remoteLinks } = await from('status.js');
const { ordersOf, problemGroups } = await from('problems.js');
const { peerOrders } = await from('overview.js');
const { treeQuery } = await from('edges.js');
const { command, dropSinkLetter, retirePeer, sealPeer } = await from('orders.js');

const link = (more) => ({ id: 'us-east', tree: 'orders', direction: 'send', state: 'caught_up', reason: null,
  lag: { entries: 0, bytes: 0, seconds: 0 }, last_ack: 1, dead_letters: 0, ...more });
const sink = (more) => ({ name: 'to-kafka', tree: 'orders', type: 'kafka', state: 'caught_up', reason: null,
  lag: { entries: 0, bytes: 0, seconds: 0 }, checkpoint: null, delivered: 0, failures: 0, dead_letters: 0, ...more });
const tree = (pinned) => ({ name: 'orders', entries: 1, frontier: {}, dead: {},
  log: { first: '0', next: '9', retained_bytes: 100 << 20, physical_bytes: 100 << 20, pinned_by: pinned ?? null } });
const status = (more) => ({ cluster: 'eu-west', health: { state: 'ok', reasons: [] }, trees: [tree()], peers: [], sinks: [], ...more });
const problem = (kind, subject, description, more) => ({ kind, subject, description, severity: 'degraded', since_ms: 1_000, ...more });
const reporting = (state, problems) => ({ health: { state, reasons: problems.map(({ description }) => description) }, problems });
const TO_KAFKA = { tree: 'orders', sink: 'to-kafka' };
const titles = (given) => problemGroups(given).alarms.map(({ title }) => title);

test('what changes how text is shown becomes visible, and the rest stays as it is', () => {
  assert.equal(visible('a\u001b[31m\u202eb\u0000\u007f'), 'a\u2039U+001B\u203a[31m\u2039U+202E\u203ab\u2039U+0000\u203a\u2039U+007F\u203a');
  assert.equal(visible('<b>=1+1</b> \u00f6 \u{1f600}'), '<b>=1+1</b> \u00f6 \u{1f600}');
  assert.equal(visible('a\nb\tc', true), 'a\nb\tc');
  assert.equal(escaped(Uint8Array.of(97, 0, 255, 92)), 'a\\x00\\xff\\x5c');
});

test('JSON keeps every digit and escape', () => {
  assert.equal(indented('{"n":117704279814504448,"s":"\\u003c\\" }{","e":{},"l":[1.50,null]}'),
    '{\n  "n": 117704279814504448,\n  "s": "\\u003c\\" }{",\n  "e": {},\n  "l": [\n    1.50,\n    null\n  ]\n}');
  assert.equal(indented('paid'), undefined);
});

test('indenting JSON of any shape makes it only a bounded factor longer, and can stop early', () => {
  const deep = (levels, inner) => '['.repeat(levels) + inner + ']'.repeat(levels);
  for (const text of [deep(200_000, ''), deep(20_000, `${'1,'.repeat(20_000)}1`), `"${'\\n'.repeat(2_000_000)}"`]) {
    const shown = indented(text);
    assert.ok(shown.length < text.length + 1_000, `${shown.length} characters from ${text.length}`);
    assert.ok(shown.replace(/\s/g, '') === text);
    assert.ok(indented(text, 640).length < 700);
  }
  assert.equal(indented(' { "a b" : [ ] } '), '{\n  "a b": []\n}');
});

test('figures have the unit that people would choose', () => {
  assert.deepEqual([bytes(5), bytes(4710), bytes(53 * 2 ** 30)], ['5 B', '4.6 KiB', '53 GiB']);
  assert.deepEqual([span(0.01), span(0.25), span(90), span(150), span(90_000), span(864_000)], ['0 s', '0.3 s', '90 s', '3 min', '25 h', '10 days']);
  assert.equal(millisOf('117704279814504448@eu-west'), 1796024777443);
  assert.match(dump(new TextEncoder().encode('order-17')), /^000000 {2}6f 72 64 65 72 2d 31 37 +order-17$/);
});

test('a command can be pasted into a shell whatever is in it', () => {
  assert.equal(quoted("it's $(x)"), "'it'\\''s $(x)'");
  assert.equal(quoted('a\nb'), "$'a\\x0ab'");
  assert.equal(command(dropSinkLetter({ name: 's', tree: 't' }, 'eu/3/17').words, 'http://127.0.0.1:7411'),
    'tidewire dead-letters drop t eu/3/17 --sink s --url http://127.0.0.1:7411');
});

test('each cause is named once for all trees, and the worst comes first', () => {
  const stalled = (name, peer, cause) => problem('link_stalled', { tree: name, peer }, 'any wording', { cause });
  const problems = [stalled('orders', 'us-east', 'a'), stalled('carts', 'us-east', 'a'), stalled('stock', 'us-east', 'b'), stalled('carts', 'sa-east', 'a'),
    problem('of_a_later_version', TO_KAFKA, 'it is new'),
    problem('catching_up', {}, 'it is catching up', { severity: 'notice', blocks_readiness: true }),
    problem('log_failing', { tree: 'orders' }, 'the disk is full', { severity: 'failing' })];
  const given = status(reporting('failing', problems));
  assert.deepEqual(titles(given), ['Log failing: orders', 'Link stalled: us-east, 2 trees', 'Link stalled: us-east, stock',
    'Link stalled: sa-east, carts', 'Of a later version: to-kafka, orders']);
  assert.deepEqual(problemGroups(given).notices.map(({ title }) => title), ['Catching up']);
});

test('only the node decides what is a problem', () => {
  assert.deepEqual(titles(status({ peers: [link({ state: 'connecting', reason: 'refused' })], sinks: [sink({ state: 'backing_off' })] })), []);
});

test('an action gets a button only if the button does exactly that', () => {
  const paths = (subject, ...actions) => ordersOf({ id: '0a', subject, actions: actions.map((words) => `tidewire ${words}`) }).map(({ path }) => path);
  assert.deepEqual(paths(TO_KAFKA, 'sinks restart to-kafka', 'problems accept 0a'),
    ['/v1/admin/sinks/to-kafka/restart?tree=orders', '/v1/admin/problems/0a/accept']);
  assert.deepEqual(paths({ tree: 'orders', source: 'shop' }, 'sources resume shop --tree orders'), ['/v1/admin/sources/shop/resume?tree=orders']);
  assert.deepEqual(paths(TO_KAFKA, 'sinks restart other', 'sinks restart to-kafka --tree carts', 'sinks takeover to-kafka --at us-east', 'gc orders --dry-run'), []);
});

test('an unreachable site can be retired or sealed, however little of the log it retains', () => {
  const verbs = (...peers) => peerOrders(status({ peers }), peers[0]).map(({ words }) => words[1]);
  const away = link({ state: 'connecting', reason: 'connection refused' });
  assert.deepEqual(verbs(away), ['restart', 'retire', 'seal']);
  assert.deepEqual(verbs(away, link({ direction: 'receive', state: 'caught_up' })), ['restart']);
  assert.deepEqual(verbs(link({ state: 'refused', reason: 'unknown peer' })), ['restart']);
});

test('clock values in messages are shown as times, and other numbers are left alone', () => {
  const ms = Math.floor(Date.now() / 1000) * 1000 + 7;
  const hlc = (BigInt(ms) << 16n) + 3n;
  assert.equal(exactMoment(ms), `${moment(ms)}.007`);
  assert.equal(withTimes(`390 bytes, up to ${hlc}: us2`), `390 bytes, up to ${exactMoment(ms)}: us2`);
  for (const kept of [`${hlc}@eu-west`, `order-${hlc}`, `${hlc}0`, '999999999999999999']) assert.equal(withTimes(kept), kept);
  assert.deepEqual(['no', 'No. Retry.'].map(sentence), ['no.', 'No. Retry.']);
});

test('the live tail selects changes by the bytes of their keys', () => {
  const range = (key, end) => ({ op: 'delete_range', key, end_key: end });
  for (const change of [{ op: 'set', key: 'm1' }, { op: 'set', key_base64: btoa('m\xff') }, range('a', 'z'), range('m5', 'm6')]) {
    assert.ok(affects(change, 'm'), JSON.stringify(change));
  }
  for (const change of [{ op: 'set', key: 'a' }, range('a', 'm'), range('n', 'z')]) assert.ok(!affects(change, 'm'), JSON.stringify(change));
});

test('a problem is named although it is only a text, or its reason is withheld', () => {
  assert.equal(problemGroups(status({ health: { state: 'degraded', reasons: ['it is slow'] } })).alarms[0].problems[0].description, 'it is slow');
  assert.deepEqual(titles(status({ health: { state: 'failing', reasons: [] } })), ['The node is failing']);
});

test('a seal or a retirement shows what it could not do', () => {
  assert.deepEqual(sealPeer('us-east').outcome({ freed_bytes: 5, unfetched: ['3 writes are missing'] }),
    ['Sealed us-east, and released 5 B of log.', 'Warning: 3 writes are missing']);
  const [state, ...problems] = retirePeer('us-east').outcome({ state: 'blocked', obstacles: ['ap-south is away'], warnings: [] });
  assert.match(state, /blocked/);
  assert.deepEqual(problems, ['ap-south is away']);
});

test('the links between other sites are grouped by state, and broken ones come first', () => {
  const between = (name, state) => ({ ...tree(), name, remote_links: [{ from: 'us-east', to: 'ap-south', state, stale: false }] });
  const links = remoteLinks(status({ trees: [between('a', 'working'), between('b', 'refused'), between('c', 'working'), tree()] }));
  assert.deepEqual(links.map(({ state, trees }) => [state, trees]), [['refused', ['b']], ['working', ['a', 'c']]]);
});

test('a page keeps searching for the tree of an edge site, also of a retired one, but not for a shared tree', () => {
  const trees = ['orders', 'shop-1', 'shop-2'].map((name) => ({ ...tree(), name }));
  const given = status({ trees, edges: [{ id: 'shop-1' }], retirements: [{ id: 'shop-2' }] });
  assert.deepEqual(['orders', 'shop-1', 'shop-2', 'shop-3', undefined].map((name) => treeQuery(name, given).search), ['', 'shop-1', 'shop-2', 'shop-3', '']);
  assert.equal(treeQuery('orders', undefined).search, 'orders');
});
