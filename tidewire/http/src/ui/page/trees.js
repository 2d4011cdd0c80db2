// The Trees page: the size and write rate of each tree, and comparison with a peer's copy.

import { edgeNames, fallOffTime, holders, keysIn, unlistedEdges, versionOf } from './status.js';
import { chart } from './chart.js';
import { copied } from './dialog.js';
import { badge, el, part, prose, table } from './dom.js';
import { treeQuery, unlistedTrees } from './edges.js';
import { command } from './orders.js';
import { askJson, failureOf, ofTree } from './server.js';
import { isDown, wordOf } from './topology.js';
import { bytes, count, exactMoment, many, millisOf, moment, span, visible } from './words.js';

export const title = 'Trees';
export const showsHistory = true;
export const edgeQuery = ({ args, status }) => treeQuery(args[0], status);

const sum = (points) => (points ?? []).reduce((all, point) => all + (point ?? 0), 0);

/** The maximum number of trees shown in detail, chosen by log size. Every tree also has its own page. */
const SHOWN = 12;

/** The last comparison of each tree with another site. */
const compared = new Map();

export const largest = (trees, number) => (trees.length <= number ? trees
  : trees.toSorted((a, b) => b.log.physical_bytes - a.log.physical_bytes).slice(0, number));

const conflictLink = ({ name }, text) =>
  el('a', { href: `#/records/${encodeURIComponent(name)}?conflicts=1`, title: `Show the writes that lost a conflict in ${name}` }, text);

/** The number of keys in a tree. A problem that keeps the tree from being ready follows, because the number may then be too low. */
function keyCount({ problems = [] }, tree) {
  const problem = problems.find(({ blocks_readiness: blocks, subject }) => blocks && subject.tree === tree.name && !subject.sink);
  return [count(keysIn(tree)), problem && [' ', badge('warn', wordOf(problem.kind))]];
}

export function treeTable(status, history, rates, trees = status.trees) {
  if (!trees.length) return !unlistedEdges(status) && el('p', null, 'There are no trees yet. Add a [[trees]] section to the configuration file.');
  const rows = trees.map((tree) => {
    const line = history?.trees.find((line) => line.name === tree.name);
    const [holder] = holders(status, tree);
    const [soonest] = tree.log.falls_off ?? [];
    return [
      el('a', { href: `#/trees/${encodeURIComponent(tree.name)}` }, tree.name),
      keyCount(status, tree),
      rates.has(tree.name) ? `${count(rates.get(tree.name))}/s` : '\u2026',
      conflictLink(tree, line ? count(sum(line.conflicts)) : history?.left_out ? 'not recorded' : '\u2026'),
      bytes(tree.log.physical_bytes),
      [holder ? `${[holder.kind, holder.name].join(' ').trim()}, ${bytes(holder.bytes)}` : '\u2014',
        soonest && el('p', { class: 'why' }, `${soonest.consumer} falls off the log ${fallOffTime(tree.log, soonest)}`)],
    ];
  });
  return table('Size and activity of each tree', ['Tree', 'Keys', 'Write rate', 'Conflicts (last hour)', 'Log size', 'Log retained by'], rows, trees.map((tree) => tree.name));
}

export function draw({ status, history, rates, redraw, args, isCurrent }) {
  const chosen = status.trees.filter((tree) => tree.name === args[0]);
  if (args[0] && !chosen.length && !isCurrent) return el('p', { role: 'status' }, 'Loading\u2026');
  const shown = chosen.length ? chosen : largest(status.trees, SHOWN);
  return [
    !chosen.length && part('trees', 'Trees', treeTable(status, history, rates), unlistedTrees(status)),
    chosen.length > 0 && el('p', null, el('a', { href: '#/trees' }, 'All trees')),
    !chosen.length && shown.length < status.trees.length && el('p', null, `Details are shown for the ${SHOWN} largest logs in this list. Select a tree above to see another.`),
    el('div', { class: 'grid' }, shown.map((tree) => details(status, history, tree, redraw))),
  ];
}

function details(status, history, tree, redraw) {
  const line = history?.trees.find((line) => line.name === tree.name);
  const each = history?.every_seconds ?? 10;
  const charts = line && [
    ['Records written per second', line.records, (number) => count(number / each)],
    [`Conflicts per ${each} s`, line.conflicts, count],
    ['Log size', line.log_bytes, bytes],
  ].map(([name, points, format]) => chart(name, history.times_ms, points, format));
  const { tombstones, expired, ranges, held_by: why } = tree.dead;
  const dead = tombstones + expired + ranges;
  const home = status.homes?.find((entry) => entry.tree === tree.name);
  return part(`tree-${tree.name}`, tree.name,
    el('p', null, el('a', { href: `#/records/${encodeURIComponent(tree.name)}`, 'aria-label': `Browse records in ${tree.name}` }, 'Browse records'), ` (${many(keysIn(tree), 'key')}), `,
      conflictLink(tree, 'show conflicts'), ', ',
      el('a', { href: `#/disk/${encodeURIComponent(tree.name)}`, 'aria-label': `Show log of ${tree.name}` }, 'show log')),
    charts ? el('div', { class: 'charts' }, charts) : history && el('p', { class: 'quiet' }, 'This tree has no charts. The node keeps history only for the trees with the largest logs.'),
    el('dl', null,
      home ? fact('Home site', home.waiting ? `${home.home}, which is waiting: ${home.waiting}` : home.home) : null,
      fact('Partitions', tree.partitions),
      tree.log.provider ? fact('Log provider', tree.log.provider) : null,
      tree.log.saturation ? fact('Write buffer', `${tree.log.saturation.percent}% full`) : null,
      tree.interest?.length ? fact('Stores only keys starting with', tree.interest.join(', ')) : null,
      tree.features?.length ? fact('Features that peers must support', tree.features.join(', ')) : null,
      tree.stuck_batch ? fact('A batch across trees is stuck', tree.stuck_batch) : null,
      tree.partially_seeded ? fact('Partially seeded', `May show parts of batches from ${Object.keys(tree.partially_seeded).join(', ')} before the other trees do`) : null,
      fact('Deleted and expired keys in memory', dead ? `${count(dead)}${why ? `, retained by ${why}` : ''}` : '0'),
      tree.log.collector_off ? fact('Automatic log collection', 'off') : null,
      fact('Latest snapshot', tree.snapshot ? `${bytes(tree.snapshot.bytes)}, ${span(tree.snapshot.age_seconds)} ago` : 'none yet')),
    valueFiles(status, tree),
    fallOffs(tree),
    heldParts(tree),
    openSagas(tree),
    stability(status, tree),
    evictingSites(status, tree),
    scheduledComparisons(tree),
    comparison(status, tree, redraw));
}

function valueFiles({ values = {} }, { name }) {
  if (!Object.hasOwn(values, name)) return undefined;
  const usage = values[name];
  const row = [bytes(usage.memory_bytes), bytes(usage.disk_bytes), bytes(usage.reclaimable_bytes), count(usage.files),
    usage.damaged_values ? badge('warn', many(usage.damaged_values, 'value')) : 'none'];
  const caption = usage.setting === 'disk' ? 'Values on disk' : 'Values on disk, which are returning to memory';
  return table(caption, ['In memory', 'On disk', 'Reclaimable', 'Files', 'Damaged'], [row], [name]);
}

function fallOffs({ log }) {
  if (!log.falls_off?.length) return undefined;
  const rows = log.falls_off.map((reader) => [reader.consumer, bytes(reader.bytes), fallOffTime(log, reader)]);
  return table('Readers that will fall off the log unless they catch up', ['Reader', 'Behind', 'Falls off'], rows, log.falls_off.map(({ consumer }) => consumer));
}

function heldParts({ held_parts: held }) {
  if (!held?.length) return undefined;
  const rows = held.map(({ origin, partner, bytes: size, waited_seconds: waited }) => [origin, partner, bytes(size), span(waited)]);
  return table('Writes that wait for another tree of their batch', ['Writes of', 'Waiting for tree', 'Size', 'Waited'], rows, held.map(({ origin }) => origin));
}

function openSagas({ open_sagas: total, sagas = [] }) {
  if (!total) return undefined;
  if (!sagas.length) return el('p', null, many(total, 'open saga'));
  const rows = sagas.map(({ name, site, trees, deadline_ms: deadline }) => [visible(name), site, trees.join(', '), moment(deadline)]);
  const caption = `${many(total, 'open saga')}${total > sagas.length ? `, of which ${count(sagas.length)} are shown` : ''}`;
  return table(caption, ['Saga', 'Begun by', 'Trees', 'Expires'], rows, sagas.map(({ name, site }) => `${site} ${name}`));
}

function evictingSites({ evicting_sites: caches = {} }, { name }) {
  if (!Object.hasOwn(caches, name)) return undefined;
  const budgets = caches[name];
  const rows = Object.entries(budgets).map(([site, budget]) => [site, bytes(budget)]);
  return table('Sites that evict keys', ['Site', 'Above'], rows, Object.keys(budgets));
}

function stability(status, tree) {
  const origins = Object.entries(tree.stable ?? {});
  if (origins.length < 2 && !status.peers.some((link) => link.tree === tree.name)) return undefined;
  const site = (name) => (tree.sites_without_report?.includes(name) ? `${name} (no report yet)` : name);
  const rows = origins.map(([origin, { held_by: slowest, age_seconds: age }]) =>
    [origin, slowest ? `${span(age)} behind` : 'all writes', slowest ? site(slowest) : '\u2014']);
  return table('Stable writes, which every site has on disk', ['Writes of', 'Stable', 'Held back by'], rows, origins.map(([origin]) => origin));
}

const fact = (name, value) => el('div', null, el('dt', null, name), el('dd', null, prose(String(value))));

const repairHint = (tree, peer) => [el('p', null, `To see what a repair from ${peer} would do, run:`),
  copied(command(['verify', tree, '--peer', peer, '--repair', '--dry-run']))];

function scheduledComparisons({ name, comparisons: scheduled = [] }) {
  const comparisons = scheduled.filter((last) => typeof last.age_seconds === 'number' || last.error);
  if (!comparisons.length) return undefined;
  const result = ({ age_seconds: age, differences: keys }) => {
    if (typeof age !== 'number') return 'none yet';
    return el('span', null, keys ? badge('warn', many(keys, 'differing key')) : badge('good', 'Identical'), ` ${span(age)} ago`);
  };
  const rows = comparisons.map((last) => [last.peer, span(last.every_seconds), result(last), prose(last.error ?? '\u2014')]);
  return el('div', null,
    table('Scheduled comparisons', ['Peer', 'Every', 'Last result', 'Last error'], rows, comparisons.map(({ peer }) => peer)),
    comparisons.filter((last) => last.differences).flatMap(({ peer }) => repairHint(name, peer)));
}

function comparison(status, tree, redraw) {
  const [links, edges] = [status.peers.filter((link) => link.tree === tree.name), edgeNames(status)];
  // A comparison runs over an outgoing link. A shared tree has too many edge sites, of which the status lists mostly absent ones.
  const canCompare = ({ id, direction, mailbox }) => direction === 'send' && !mailbox && (!edges.has(id) || id === tree.name);
  const peers = links.filter(canCompare).map(({ id }) => id);
  if (!peers.length) return undefined;
  const known = compared.get(tree.name);
  const compare = async (peer) => {
    // The response changes only its own entry, so a late one cannot replace a newer comparison.
    const entry = { peer, message: `Comparing with ${peer}\u2026` };
    compared.set(tree.name, entry);
    redraw();
    try {
      const found = await askJson(`${ofTree(tree.name, 'verify')}?${new URLSearchParams({ peer })}`, { method: 'POST' });
      Object.assign(entry, { message: undefined, found, at: Date.now(), version: versionOf(status, tree) });
    } catch (error) {
      entry.message = `Could not compare with ${peer} at ${moment(Date.now())}: ${failureOf(error)}`;
    }
    redraw();
  };
  const toPeer = links.filter(({ id }) => id === known?.peer);
  const isCurrent = known?.version === versionOf(status, tree) && toPeer.length > 0 && !toPeer.some((link) => isDown(link));
  return el('details', { class: 'compare' },
    el('summary', null, 'Compare with another site'),
    el('div', { class: 'buttons' }, peers.map((peer) => el('button', { type: 'button', onclick: () => compare(peer) }, `Compare with ${peer}`))),
    known && el('div', { role: 'status' }, known.message ? prose(known.message) : [
      el('p', { class: 'quiet' }, `As of ${moment(known.at)}.`, !isCurrent && ' The copies may have changed since then.'),
      differences(known, isCurrent), digests(status.cluster, known)]),
    known?.found?.differences.length > 0 && el('div', null, repairHint(tree.name, known.peer)),
    copied(command(['verify', tree.name, '--peer', known?.peer ?? peers[0]])));
}

function digests(site, { peer, found: { digests: { here, there } } }) {
  return table('Digest on each site. The digests differ while writes are still being replicated.', ['Site', 'Digest'],
    [[site, el('code', null, here)], [peer, el('code', null, there)]]);
}

function differences({ peer, found: { keys, differences: all, left_out: leftOut, on_their_way: inFlight = [], prefixes } }, isCurrent) {
  const more = leftOut + inFlight.length;
  const scope = prefixes ? ` in the keys that both sites store (${prefixes.map((prefix) => visible(prefix)).join(', ')})` : '';
  if (!all.length && more > 0) return el('p', null, badge('warn', 'Incomplete'), ` About ${many(more, 'key')} could not be compared with ${peer}. No differences were found in the rest.`);
  if (!all.length) return el('p', null, isCurrent ? badge('good', 'Identical') : badge('quiet', 'Was identical'), ` ${peer} had the same data${scope} (${many(keys, 'key')} compared).`);
  const side = (write) => (write ? `${exactMoment(millisOf(write.version))} from ${write.version.split('@')[1]}${write.has_value ? '' : ', deleted'}` : 'never written');
  const rows = all.map((key) => [visible(key.description ?? key.key ?? `base64:${key.key_base64}`), String(key.reason ?? '').replaceAll('_', ' '), side(key.here), side(key.there)]);
  return [table(`Differences from ${peer}: ${more > 0 ? 'at least ' : ''}${many(all.length, 'key')}`, ['Key', 'Reason', 'Last write on this site', `Last write on ${peer}`], rows),
    more > 0 && el('p', null, `About ${many(more, 'more key')} could not be compared.`)];
}
