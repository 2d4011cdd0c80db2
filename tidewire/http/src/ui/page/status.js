// Groups and sums the parts of a status that several pages show. Does no I/O and no drawing.

import { bytes, many, moment, span } from './words.js';

const GRAVE = { refused: 5, fell_off: 4, connecting: 3, waiting: 2, paused: 1 };

/**
 * @typedef {{ id: string, state: string, release?: string, last_contact_ms?: number, unsent_bytes: number, reads: string[],
 *   certificate_expires_ms?: number, problems: { cause: string, description: string }[], pending: string[], refusal?: string }} EdgeSite
 * @typedef {{ total: number, matching: number, states: Record<string, number>, pending: number, with_problems: number,
 *   log_bytes: number }} EdgeSummary
 */

/**
 * Returns the names of the edge sites that a status contains, which are also the names of their own trees.
 * @param {{ edges?: EdgeSite[] }} status
 */
export const edgeNames = ({ edges = [] }) => new Set(edges.map(({ id }) => id));

/**
 * Returns the number of edge sites whose links and own trees a status leaves out.
 * @param {{ edges?: EdgeSite[], edge_summary?: EdgeSummary }} status
 */
export const unlistedEdges = ({ edges = [], edge_summary: summary }) => (summary ? summary.total - edges.length : 0);

/**
 * Returns the trees of a status, except the own trees of edge sites.
 * @param {Record<string, any>} status
 */
export function sharedTrees(status) {
  const names = edgeNames(status);
  return status.trees.filter(({ name }) => !names.has(name));
}

/** Groups links by peer. */
export function byPeer(links) {
  const peers = new Map();
  for (const link of links) peers.set(link.id, [...(peers.get(link.id) ?? []), link]);
  return peers;
}

const gravity = ({ state }) => GRAVE[state] ?? (state === 'streaming' ? 0.5 : 0);

/** Returns the link in the worst state. Of equally bad ones it prefers an outgoing link, which knows why it cannot connect. */
export const worstLink = (links) => links.toSorted((a, b) => gravity(b) - gravity(a) || b.direction.localeCompare(a.direction))[0];

/**
 * Sums the records that wait on the links of one direction, with the age of the oldest. A link without such records is
 * left out, because its lag only measures how long it has been down.
 * @param {'send' | 'receive'} direction
 */
export function backlog(links, direction = 'send') {
  const lags = links.filter((link) => link.direction === direction && link.lag.entries > 0).map(({ lag }) => lag);
  const sum = (of) => lags.reduce((all, lag) => all + lag[of], 0);
  return { entries: sum('entries'), bytes: sum('bytes'), seconds: Math.max(0, ...lags.map(({ seconds }) => seconds)) };
}

/** The names of the sealed sites, apart from edge sites, whose summary counts them. */
export function sealedSites(status) {
  const edges = edgeNames(status);
  return (status.members ?? []).filter(({ id, sealed }) => sealed && !edges.has(id)).map(({ id }) => id);
}

/** Identifies the contents of a tree, which stay the same for as long as its log does not grow. */
export const versionOf = (status, tree) => `${status.boot} ${tree.log.next}`;

/** The number of keys in a tree, without those in which it stores streams and consumers. */
export const keysIn = (tree) => tree.keys ?? tree.entries;

/**
 * Returns the links between other sites, each with its trees. Trees in which a link has the same state share an entry,
 * and links that do not work come first.
 */
export function remoteLinks(status) {
  const links = new Map();
  for (const tree of status.trees) {
    for (const link of tree.remote_links ?? []) {
      const key = [link.from, link.to, link.state, link.stale].join(' ');
      if (!links.has(key)) links.set(key, { ...link, key, trees: [] });
      links.get(key).trees.push(tree.name);
    }
  }
  return [...links.values()].sort((a, b) => (GRAVE[b.state] ?? 0) - (GRAVE[a.state] ?? 0) || a.key.localeCompare(b.key));
}

/** The named readers of a tree, in the form of links and sinks. */
export const namedReaders = (tree) => (tree.readers ?? []).map((reader) =>
  ({ ...reader, kind: 'reader', lag: { entries: reader.held_entries, bytes: reader.held_bytes, seconds: reader.held_seconds } }));

/** Returns the peers, sinks and readers that retain a tree's log, sorted by retained bytes, largest first. */
export function holders(status, tree) {
  const held = status.peers.filter((link) => link.tree === tree.name && link.direction === 'send')
    .map((link) => ({ ...link, kind: 'peer', name: link.id }));
  const sinks = status.sinks.filter((sink) => sink.tree === tree.name)
    .map((sink) => ({ kind: 'sink', name: sink.name, lag: sink.lag, state: sink.state, reason: sink.reason }));
  const all = [...held, ...sinks, ...namedReaders(tree)].map((holder) => ({ ...holder, bytes: holder.lag.bytes }));
  const pinned = tree.log.pinned_by;
  if (pinned) {
    const known = all.find((holder) => `${holder.kind} ${holder.name}` === pinned.consumer);
    if (known) known.bytes = pinned.bytes;
    else all.push({ kind: '', name: pinned.consumer, bytes: pinned.bytes, lag: { entries: 0, bytes: pinned.bytes, seconds: 0 } });
  }
  return all.filter((holder) => holder.bytes > 0).sort((a, b) => b.bytes - a.bytes);
}

/** Describes a lag: "2,506 records behind (48 s)". Returns '' if no record waits. */
export const behind = ({ entries, seconds }) => (entries ? `${many(entries, 'record')} behind (${span(seconds)})` : '');

/** The size of a lag, to follow its number of records. A small one is left out, because the node estimates it from a coarse index. */
export const sizeOfLag = (lag) => (lag.bytes >= 1 << 20 ? `, ${bytes(lag.bytes)}` : '');

/** Returns the number of bytes by which this site's logs grew in the last hour. */
export function growth(history) {
  const known = (history?.all_trees?.log_bytes ?? []).filter((point) => point !== null);
  return known.length ? Math.max(0, known.at(-1) - known[0]) : 0;
}

/** Describes the items that wait for a worker, or returns '' if there are none. */
export function withoutWorker({ now: { pending_items: items }, last_worker: worker, worker_left_ms: left }) {
  if (!items) return '';
  const last = worker ? `The last worker, ${worker}, left at ${moment(left)}.` : 'It has never had a worker.';
  return `${many(items, 'item')} pending without a worker. ${last}`;
}

/** The number of dead letters in a tree, from all origins. */
export const deadLettersOf = (tree) => Object.values(tree.dead_letters ?? {}).reduce((all, number) => all + number, 0);

/** Says when a lagging reader loses its position in a log: "in 3 h". */
export function fallOffTime(log, { in_seconds: seconds }) {
  if (!seconds) return log.collector_off ? 'at the next manual collection' : 'at the next collection';
  return log.collector_off ? `at the first manual collection after ${span(seconds)}` : `in ${span(seconds)}`;
}
