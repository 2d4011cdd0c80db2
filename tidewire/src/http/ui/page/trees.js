// The trees: what they hold, what is written, and whether other sites hold the same.

import { holders } from './causes.js';
import { chart } from './chart.js';
import { copied } from './dialog.js';
import { badge, el, part, table } from './dom.js';
import { command } from './orders.js';
import { askJson, ofTree } from './server.js';
import { bytes, count, many, millisOf, moment, visible } from './words.js';

export const title = 'Trees';

const sum = (points) => (points ?? []).reduce((all, point) => all + (point ?? 0), 0);

/** Trees that are shown at once, those with the largest logs; one that is chosen has its own page. */
const SHOWN = 12;

/** The last comparison of each tree with another site. */
const compared = new Map();

export const largest = (trees, number) => (trees.length <= number ? trees
  : trees.toSorted((a, b) => b.log.physical_bytes - a.log.physical_bytes).slice(0, number));

export function treeTable(status, history, rates, trees = status.trees) {
  if (!trees.length) return el('p', null, 'There is no tree yet: list one under [[trees]] in the configuration.');
  const rows = trees.map((tree) => {
    const line = history?.trees.find((line) => line.name === tree.name);
    const [holder] = holders(status, tree);
    return [
      el('a', { href: `#/trees/${encodeURIComponent(tree.name)}` }, tree.name),
      count(tree.entries),
      rates.has(tree.name) ? `${count(rates.get(tree.name))}/s` : '\u2026',
      line ? count(sum(line.conflicts)) : '\u2026',
      bytes(tree.log.physical_bytes),
      holder ? `${[holder.kind, holder.name].join(' ').trim()}, ${bytes(holder.bytes)}` : 'nobody',
    ];
  });
  return table('Each tree now; conflicts in the last hour', ['Tree', 'Keys', 'Writes', 'Conflicts', 'Log', 'Held by'], rows, trees.map((tree) => tree.name));
}

export function draw({ status, history, rates, redraw, args }) {
  const chosen = status.trees.filter((tree) => tree.name === args[0]);
  const shown = chosen.length ? chosen : largest(status.trees, SHOWN);
  return [
    !chosen.length && part('trees', 'Trees', treeTable(status, history, rates)),
    chosen.length > 0 && el('p', null, el('a', { href: '#/trees' }, 'All trees')),
    el('div', { class: 'grid' }, shown.map((tree) => details(status, history, tree, redraw))),
  ];
}

function details(status, history, tree, redraw) {
  const line = history?.trees.find((line) => line.name === tree.name);
  const each = history?.every_seconds ?? 10;
  const charts = line && [
    ['Records written', line.records, (number) => `${count(number / each)}/s`],
    ['Conflicts', line.conflicts, (number) => many(number, 'conflict')],
    ['Size of the log', line.log_bytes, bytes],
  ].map(([name, points, say]) => el('div', null, el('h3', null, name), chart(name, history.times_ms, points, say)));
  const { tombstones, expired, ranges, held_by: why } = tree.dead;
  const dead = tombstones + expired + ranges;
  return part(`tree-${tree.name}`, tree.name,
    el('p', null, el('a', { href: `#/records/${encodeURIComponent(tree.name)}`, 'aria-label': `Records of ${tree.name}` }, 'Records'), `, ${many(tree.entries, 'key')}`),
    charts ? el('div', { class: 'charts' }, charts) : history && el('p', { class: 'quiet' }, 'Of so many trees, only the larger ones have charts.'),
    el('dl', null,
      fact('Partitions', tree.partitions),
      tree.interest?.length ? fact('Holds keys that begin with', tree.interest.join(', ')) : null,
      fact('Deleted and expired keys in memory', dead ? `${count(dead)}${why ? `, kept by ${why}` : ''}` : '0'),
      fact('Newest snapshot', tree.snapshot ? `${bytes(tree.snapshot.bytes)}, ${moment(Date.now() - tree.snapshot.age_seconds * 1000)}` : 'none yet')),
    comparison(status, tree, redraw));
}

const fact = (name, value) => el('div', null, el('dt', null, name), el('dd', null, String(value)));

function comparison(status, tree, redraw) {
  const peers = [...new Set(status.peers.filter((link) => link.tree === tree.name).map((link) => link.id))];
  if (!peers.length) return undefined;
  const known = compared.get(tree.name);
  const compare = async (peer) => {
    compared.set(tree.name, { peer, said: `Comparing with ${peer}\u2026` });
    redraw();
    try {
      compared.set(tree.name, { peer, found: await askJson(`${ofTree(tree.name, 'verify')}?${new URLSearchParams({ peer })}`, { method: 'POST' }) });
    } catch (error) {
      compared.set(tree.name, { peer, said: `Not compared with ${peer}: ${error.message}` });
    }
    redraw();
  };
  return el('details', { class: 'compare' },
    el('summary', null, 'Do other sites hold the same?'),
    el('div', { class: 'buttons' }, peers.map((peer) => el('button', { type: 'button', onclick: () => compare(peer) }, `Compare with ${peer}`))),
    known && el('div', { role: 'status' }, known.said ?? [differences(known), digests(status.cluster, known)]),
    copied(command(['verify', tree.name, '--peer', known?.peer ?? peers[0]])));
}

function digests(site, { peer, found: { digests: { here, there } } }) {
  return table('The digest at each site; writes on their way make them differ', ['Site', 'Digest'],
    [[site, el('code', null, here)], [peer, el('code', null, there)]]);
}

function differences({ peer, found: { keys, differences: all, left_out: more } }) {
  if (!all.length) return el('p', null, badge('good', 'Equal'), ` ${peer} holds the same: ${many(keys, 'key')}.`);
  const side = (write) => (write ? `${moment(millisOf(write.version))} of ${write.version.split('@')[1]}${write.has_value ? '' : ', deleted'}` : 'never written');
  const rows = all.map((key) => [visible(key.key ?? `base64:${key.key_base64}`), String(key.reason ?? '').replaceAll('_', ' '), side(key.here), side(key.there)]);
  return [table(`${many(all.length + more, 'key')} differ from those of ${peer}`, ['Key', 'Reason', 'Last write here', 'There'], rows),
    more > 0 && el('p', null, `${many(more, 'more key')}, which are not listed.`)];
}
