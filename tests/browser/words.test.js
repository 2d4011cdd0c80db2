// Unit tests for the dashboard's formatting and problem detection. They need no browser.

import assert from 'node:assert/strict';
import { test } from 'node:test';

const from = (name) => import(`${process.env.PAGE_FILES}/${name}`);
const { affects, bytes, dump, escaped, exactMoment, indented, millisOf, moment, quoted, sentence, span, visible, withTimes } = await from('words.js');
const { causes, remoteLinks } = await from('causes.js');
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
const titles = (...args) => causes(...args).map(({ title }) => title);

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

test('each cause is named once, and the worst comes first', () => {
  const peers = [
    link({ state: 'connecting', reason: 'connection refused', lag: { entries: 3, bytes: 9, seconds: 90 } }),
    link({ direction: 'receive', state: 'connecting', reason: 'us-east has no link to here' }),
    link({ id: 'ap-south', state: 'paused', reason: 'paused by the operator' }),
    link({ id: 'sa-east', state: 'streaming', lag: { entries: 5, bytes: 9, seconds: 40 } }),
  ];
  const problems = [problem('sink_halted', TO_KAFKA, 'sink to-kafka (orders) is halted: no topic'),
    problem('log_failing', { tree: 'orders' }, 'tree orders: the disk is full', { severity: 'failing' })];
  const sinks = [sink({ state: 'halted', reason: 'no topic' })];
  assert.deepEqual(titles(status({ peers, sinks, ...reporting('failing', problems) })), [
    'us-east is unreachable', 'Sink to-kafka has halted', 'tree orders: the disk is full', 'sa-east is 40 s behind',
    'Replication with ap-south is paused',
  ]);
  assert.deepEqual(titles(status()), []);
});

test('a consumer that stands still is a cause', () => {
  const at = (now) => titles(status(), undefined, [{ id: 'mailer', tree: 'orders', now }]);
  assert.deepEqual(at({ state: 'paused', reason: 'by an operator' }), ['Consumer mailer is paused']);
  assert.deepEqual(at({ state: 'backing_off', stream: 'mail/eu', failures: 2, retry_at_ms: '5', error: 'no' }),
    ['Consumer mailer is failing on an item in mail/eu']);
  assert.deepEqual(at({ state: 'leased', holder: 'a' }), []);
  assert.deepEqual(at({ state: 'waking', pending_items: 3 }), ['Consumer mailer has no worker']);
  const justLeft = { id: 'mailer', tree: 'orders', now: { state: 'waking', pending_items: 3 }, last_worker: 'w', worker_left_ms: Date.now() };
  assert.deepEqual(titles(status(), undefined, [justLeft]), []);
});

test('an unreachable site can be retired or sealed, however little of the log it retains', () => {
  const verbs = (...peers) => causes(status({ peers }))[0].orders.map(({ words }) => words[1]);
  const away = link({ state: 'connecting', reason: 'connection refused' });
  assert.deepEqual(verbs(away), ['restart', 'retire', 'seal']);
  assert.deepEqual(verbs(away, link({ direction: 'receive', state: 'caught_up' })), ['restart']);
  assert.deepEqual(verbs(link({ state: 'refused', reason: 'unknown peer' })), ['restart']);
});

test('who holds much of a log is named with it', () => {
  const trees = [tree({ consumer: 'peer us-east', bytes: 98 << 20, since: '1' })];
  const away = link({ state: 'connecting', reason: 'connection refused' });
  const [cause] = causes(status({ trees, peers: [away] }));
  assert.equal(cause.title, 'us-east is unreachable and is retaining 98 MiB of log');
  assert.deepEqual(cause.orders.map(({ words }) => words[1]), ['restart', 'retire', 'seal']);
  assert.deepEqual(titles(status({ trees, peers: [link()] })), ['peer us-east is retaining 98 MiB of the orders log']);
  assert.deepEqual(titles(status(), { full_in_seconds: 7200, free_bytes: 9 }), ['The disk will be full in 2 h at the current rate']);
});

test('clock values in messages are shown as times, and other numbers are left alone', () => {
  const ms = Math.floor(Date.now() / 1000) * 1000 + 7;
  const hlc = (BigInt(ms) << 16n) + 3n;
  assert.equal(exactMoment(ms), `${moment(ms)}.007`);
  assert.equal(withTimes(`390 bytes, up to ${hlc}: us2`), `390 bytes, up to ${exactMoment(ms)}: us2`);
  for (const kept of [`${hlc}@eu-west`, `order-${hlc}`, `${hlc}0`, '999999999999999999']) assert.equal(withTimes(kept), kept);
  assert.deepEqual(titles(status({ health: { state: 'degraded', reasons: [`up to ${hlc}`] } })), [`up to ${exactMoment(ms)}`]);
  const [cause] = causes(status({ peers: [link({ state: 'waiting', reason: `up to ${hlc}` })] }));
  assert.equal(cause.why, `up to ${exactMoment(ms)}`);
  assert.deepEqual(['no', 'No. Retry.'].map(sentence), ['no.', 'No. Retry.']);
});

test('a problem is listed once, however the node words its health reason', () => {
  const sinks = [sink({ state: 'stalled', reason: 'silent for 31 s' })];
  const peers = [link({ state: 'refused', reason: 'wrong partitions' })];
  const consumers = [{ id: 'mailer', tree: 'orders', now: { state: 'paused', reason: 'by an operator' } }];
  const problems = [
    problem('sink_failing', TO_KAFKA, 'one wording'),
    problem('link_refused', { tree: 'orders', peer: 'us-east', direction: 'send' }, 'another wording'),
    problem('consumer_paused', { tree: 'orders', consumer: 'mailer' }, 'a third wording'),
    problem('writes_missing', { tree: 'orders', origin: 'us-east' }, 'orders waits for us-east'),
  ];
  assert.deepEqual(titles(status({ sinks, peers, ...reporting('degraded', problems) }), undefined, consumers),
    ['The link with us-east was refused', 'Sink to-kafka is not delivering', 'Consumer mailer is paused', 'orders waits for us-east']);
});

test('a problem with another subject or an unknown kind is listed with its advice and its start, and a notice is not', () => {
  const sinks = [sink({ state: 'stalled', reason: 'silent' })];
  const problems = [
    problem('sink_failing', { ...TO_KAFKA, tree: 'carts' }, 'to-kafka orders silent'),
    problem('of_a_later_version', TO_KAFKA, 'it is new', { advice: 'upgrade', since_ms: 5_000 }),
    problem('clock_skewed', {}, 'the clock is ahead', { severity: 'notice' }),
  ];
  const [, ...listed] = causes(status({ sinks, ...reporting('degraded', problems) }));
  assert.deepEqual(listed.map(({ title, facts }) => [title, ...facts]),
    [['to-kafka orders silent', `Since ${moment(1_000)}.`], ['it is new; upgrade', `Since ${moment(5_000)}.`]]);
});

test('writes that are held back are listed once if the link of their origin is waiting for them', () => {
  const peers = [link({ direction: 'receive', state: 'waiting', reason: 'any reason', lag: { entries: 1, bytes: 9, seconds: 40 } })];
  const problems = ['us-east', 'relayed'].map((origin) => problem('writes_held_back', { tree: 'orders', origin }, `from ${origin}`));
  assert.deepEqual(titles(status({ peers, ...reporting('degraded', problems) })), ['Replication with us-east is waiting', 'from relayed']);
  const seeding = [...problems, problem('reseeding', { tree: 'orders' }, 'a seed')];
  assert.ok(titles(status({ peers, ...reporting('degraded', seeding) })).includes('from us-east'));
});

test('a running sink that reports a reason is listed after a few seconds of lag', () => {
  const at = (seconds, reason) => titles(status({ sinks: [sink({ state: 'running', reason, lag: { entries: 1, bytes: 9, seconds } })] }));
  assert.deepEqual([at(12, 'any reason'), at(1, 'any reason'), at(12, null)], [['Sink to-kafka is 12 s behind'], [], []]);
  const silent = sink({ state: 'running', reason: 'nothing from kafka:9092', destination: 'kafka:9092' });
  assert.deepEqual(titles(status({ sinks: [{ ...silent, unresponsive: true }] })), ['Sink to-kafka is not delivering']);
  assert.deepEqual(titles(status({ sinks: [silent] })), [], 'a reason that merely names the destination is no failure');
});

test('the live tail selects changes by the bytes of their keys', () => {
  const range = (key, end) => ({ op: 'delete_range', key, end_key: end });
  for (const change of [{ op: 'set', key: 'm1' }, { op: 'set', key_base64: btoa('m\xff') }, range('a', 'z'), range('m5', 'm6')]) {
    assert.ok(affects(change, 'm'), JSON.stringify(change));
  }
  for (const change of [{ op: 'set', key: 'a' }, range('a', 'm'), range('n', 'z')]) assert.ok(!affects(change, 'm'), JSON.stringify(change));
});

test('a problem is named although it has no link or its reason is withheld', () => {
  const trees = [{ ...tree(), dead_letters: { relayed: 2 } }, { ...tree(), name: 'carts', dead_letters: { relayed: 1 } }];
  assert.deepEqual(titles(status({ trees })), ['3 records from relayed could not be applied']);
  assert.deepEqual(titles(status({ health: { state: 'failing', reasons: [] } })), ['The node is failing']);
});

test('dead letters and paused sinks are listed once, with or without a link and in any wording', () => {
  const trees = [{ ...tree(), dead_letters: { relayed: 2 }, dead_letters_reason: 'orders has 2 records on hold for 9 s' }];
  const sinks = [sink({ state: 'paused', reason: 'on a break', dead_letters: 1, dead_letters_reason: 'to-kafka (orders) refused 1' })];
  const problems = [
    problem('dead_letters', { tree: 'orders' }, 'one wording'),
    problem('sink_dead_letters', TO_KAFKA, 'another wording'),
    problem('sink_stalled', TO_KAFKA, 'a third wording'),
    problem('sink_lacks_replicas', TO_KAFKA, 'to-kafka (orders) is idle: on a break'),
  ];
  assert.deepEqual(titles(status({ trees, sinks, ...reporting('degraded', problems) })), [
    '2 records from relayed could not be applied', 'The destination of to-kafka rejected 1 record from orders', problems[3].description,
    'Sink to-kafka is paused',
  ]);
});

test('a seal or a retirement shows what it could not do', () => {
  assert.deepEqual(sealPeer('us-east').outcome({ unfetched: ['3 writes are missing'] }), ['Done.', '3 writes are missing']);
  const [state, ...problems] = retirePeer('us-east').outcome({ state: 'blocked', obstacles: ['ap-south is away'], warnings: [] });
  assert.match(state, /blocked/);
  assert.deepEqual(problems, ['ap-south is away']);
});

test('the links between other sites are grouped by state, and broken ones come first', () => {
  const between = (name, state) => ({ ...tree(), name, remote_links: [{ from: 'us-east', to: 'ap-south', state, stale: false }] });
  const links = remoteLinks(status({ trees: [between('a', 'working'), between('b', 'refused'), between('c', 'working'), tree()] }));
  assert.deepEqual(links.map(({ state, trees }) => [state, trees]), [['refused', ['b']], ['working', ['a', 'c']]]);
});

test('a sink is not blamed for the log that its namesake in another tree retains', () => {
  const trees = [{ ...tree({ consumer: 'sink to-kafka', bytes: 98 << 20, since: '1' }), name: 'carts' }];
  assert.deepEqual(causes(status({ trees, sinks: [sink({ state: 'halted' })] }))[0].facts, []);
});

test('a reader that will fall off the log within a day is a problem', () => {
  const lagging = (seconds, more) => status({ trees: [{ ...tree(),
    log: { ...tree().log, falls_off: [{ consumer: 'peer us-east', in_seconds: seconds, bytes: 9 }], ...more } }] });
  assert.deepEqual(titles(lagging(7200)), ['peer us-east will fall off the orders log in 2 h']);
  assert.deepEqual(titles(lagging(0, { collector_off: true })), ['peer us-east will fall off the orders log at the next manual collection']);
  assert.deepEqual(titles(lagging(200_000)), []);
});

test('a source with a problem is listed once, with the action that helps', () => {
  const found = (more) => {
    const source = { name: 'from-shop', tree: 'orders', type: 'postgres', state: 'running', failures: 0, ...more };
    const kind = source.state === 'halted' ? 'source_halted' : 'source_stalled';
    const problems = source.problem ? [problem(kind, { tree: 'orders', source: 'from-shop' }, 'any wording')] : [];
    return causes(status({ sources: [source], ...reporting(problems.length ? 'degraded' : 'ok', problems) }))
      .map(({ level, title, orders }) => [level, title, ...orders.map(({ path }) => path)]);
  };
  const path = (verb) => `/v1/admin/sources/from-shop/${verb}?tree=orders`;
  assert.deepEqual(found({}), []);
  assert.deepEqual(found({ state: 'halted', problem: 'the slot is gone' }), [['bad', 'Source from-shop has halted', path('resume')]]);
  assert.deepEqual(found({ state: 'standby', problem: 'migrated', divergence: 'migrated' }),
    [['bad', 'Tree orders differs from what source from-shop reads']]);
  assert.deepEqual(found({ state: 'paused' }), [['quiet', 'Source from-shop is paused', path('resume')]]);
  assert.deepEqual(found({ state: 'backing_off', problem: 'refused', failures: 3 }), [['bad', 'Source from-shop is not reading']]);
  assert.deepEqual(found({ state: 'standby', owner: 'us-east', problem: 'unreachable' }),
    [['bad', 'Source from-shop is waiting for its owner us-east', path('takeover')]]);
});
