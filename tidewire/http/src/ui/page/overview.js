// The Overview page: the main figures, current problems, broken links, the map, recent lag, the trees and the nodes.

import { chart } from './chart.js';
import { orderButtons } from './dialog.js';
import { badge, el, figures, part, table, why } from './dom.js';
import { backlogCell, edgeOverview, unlistedTrees, withoutEdgeSites } from './edges.js';
import { mapPart } from './map.js';
import { nodesPart } from './nodes.js';
import { restartPeer, resumePeer, retirePeer, sealPeer } from './orders.js';
import { problemGroups, problemsPart } from './problems.js';
import { byPeer, remoteLinks, sealedSites, unlistedEdges, worstLink } from './status.js';
import { isDown, levelOf, shownState, wordOf } from './topology.js';
import { bytes, count, many, moment, span, visible } from './words.js';
import { largest, treeTable } from './trees.js';

/** The maximum number of links and sinks with charts. Those with the highest lag are shown. */
const CHARTED = 12;
/** A shorter lag, in seconds, occurs at every start, and gets no chart. */
const CHARTED_LAG = 2;
/** From this share of its limit on, the use of memory is highlighted. */
const HIGH_MEMORY = 0.8;
/** A disk that will be full within this many seconds is highlighted. */
const FULL_SOON = 3 * 86_400;
/** The maximum number of trees on this page. Those with the largest logs are shown. */
const TREES = 20;
/** The maximum number of broken links between other sites on this page. */
const REMOTE_LINKS = 12;

export const directionOf = (direction) => (direction === 'send' ? 'outgoing' : 'incoming');
export const stateOf = ({ state, reason }, level = levelOf(state)) => [badge(level, wordOf(state)), why(reason)];

export const lastKnown = (state) => badge('quiet', `last known: ${wordOf(state)}`);

/** The state of a link as one of its ends reported it, with its time and reason. */
export const linkState = ({ state, reason, since_ms: since, stale, reported_by: site }) => [
  stale ? lastKnown(state) : badge(levelOf(state), wordOf(state)),
  since ? ` since ${moment(since)}` : null,
  why(stale ? `This site is cut off from ${site}, so the state may have changed.` : reason),
];

const treeNames = (trees) => (trees.length > 4 ? `${trees.slice(0, 3).join(', ')} and ${count(trees.length - 3)} more` : trees.join(', '));
const isWorking = ({ state, stale }) => state === 'working' && !stale;

/** Draws the links that need a look with `drawTable`, and folds the others into one line. */
export function brokenFirst(links, isFine, drawTable) {
  const [broken, fine] = [links.filter((link) => !isFine(link)), links.filter(isFine)];
  return [broken.length > 0 && drawTable(broken),
    fine.length > 0 && el('details', null, el('summary', null, many(fine.length, 'working link')), drawTable(fine))];
}

/** Links between other sites, at most `most` of them. Returns nothing if there are none. */
export function remoteLinkPart(all, most = Infinity) {
  const drawTable = (links) => table('As reported by those sites, with a delay of a few seconds', ['Link', 'Trees', 'State', 'Reported by'],
    links.map((link) => [`${link.from} \u2192 ${link.to}`, treeNames(link.trees), linkState(link), link.reported_by]), links.map(({ key }) => key));
  return all.length > 0 && part('remote', 'Links between other sites', brokenFirst(all.slice(0, most), isWorking, drawTable),
    all.length > most && el('p', null, el('a', { href: '#/delivery' }, many(all.length - most, 'more link'))));
}

/** Where a sink writes. The node reports this without credentials, and not every sink has it. */
export const destinationOf = ({ destination }) => (destination ? el('code', { class: 'destination' }, visible(destination)) : null);

export const title = 'Overview';
export const showsHistory = true;

export const isReady = ({ problems = [] }) => !problems.some((problem) => problem.blocks_readiness);

/** The links that carry no writes. Edge sites are expected to be away, so theirs are left out. */
const downLinks = (status) => withoutEdgeSites(status).peers.filter((link) => isDown(link, status.problems));

/**
 * A badge for the sites with which this one does not replicate, or nothing if there are none. The node reports no
 * problem for a sealed site, nor for a link on which no write waits.
 */
export function cutOffBadge(status) {
  const [down, sealed] = [byPeer(downLinks(status)).size, sealedSites(status).length + (status.edge_summary?.states.sealed ?? 0)];
  const parts = [down > 0 && `${many(down, 'peer')} not replicating`, sealed > 0 && `${many(sealed, 'site')} sealed`].filter(Boolean);
  return parts.length > 0 ? badge('warn', parts.join(', ')) : undefined;
}

export function draw(view) {
  const { status, history, rates, again } = view;
  const { alarms, notices } = problemGroups(status);
  const others = withoutEdgeSites(status);
  const down = downLinks(status);
  return [
    el('section', { class: 'part vitals', 'data-key': 'vitals', 'aria-label': 'Main figures' }, vitals(status, history, down)),
    problemsPart('causes', 'Needs attention', alarms, again),
    downLinksPart(status, down, again),
    edgeOverview(view),
    problemsPart('notices', 'Notices', notices, again),
    mapPart(status),
    remoteLinkPart(remoteLinks(status).filter((link) => !isWorking(link)), REMOTE_LINKS),
    history && lagPart(others, history),
    part('trees', 'Trees', treeTable(status, history, rates, largest(status.trees, TREES)),
      status.trees.length > TREES && el('p', null, el('a', { href: '#/trees' }, unlistedEdges(status) ? 'More trees' : `All ${count(status.trees.length)} trees`)),
      unlistedTrees(status)),
    nodesPart(status.node, status.problems ?? [], again),
  ];
}

const duration = (seconds) => (seconds < 1 ? `${Number((seconds * 1000).toPrecision(2))} ms` : span(seconds));

function memoryFigure({ used_bytes: used, limit_bytes: limit }) {
  if (!limit) return ['Memory', bytes(used), 'no limit'];
  return ['Memory', `${bytes(used)} of ${bytes(limit)}`,
    el('meter', { value: used / limit, high: HIGH_MEMORY, 'aria-label': 'Share of the memory limit' })];
}

function linksFigure({ peers, problems }, down) {
  const isBroken = down.some((link) => levelOf(shownState(link, problems)) === 'bad');
  const warning = badge(isBroken ? 'bad' : 'warn', `${count(down.length)} of ${count(peers.length)} ${isBroken ? 'down' : 'waiting'}`);
  return ['Links', down.length ? warning : `${count(peers.length)} working`, el('a', { href: '#/delivery' }, many(byPeer(peers).size, 'peer'))];
}

/** What operators look for first. Figures that the node does not report are left out. */
function vitals(status, history, down) {
  const { health: { state }, memory, backup, latency = {} } = status;
  const others = withoutEdgeSites(status);
  const fullIn = history?.full_in_seconds ?? Infinity;
  return figures([
    ['Health', state === 'ok' ? cutOffBadge(status) ?? badge('good', 'No problems') : badge(state === 'failing' ? 'bad' : 'warn', state), !isReady(status) && 'not ready'],
    others.peers.length > 0 && linksFigure(others, down),
    memory && memoryFigure(memory),
    Number.isFinite(history?.free_bytes) && ['Free disk space', el('a', { href: '#/disk' }, bytes(history.free_bytes))],
    backup && ['Last backup', backup.age_seconds === null ? 'none yet' : `${span(backup.age_seconds)} ago`,
      backup.failures > 0 && badge('warn', many(backup.failures, 'failed attempt'))],
    ...Object.entries(latency).map(([protocol, { median_seconds: median, p99_seconds: p99 }]) =>
      [`${protocol === 'redis' ? 'Redis' : protocol.toUpperCase()} latency, 5 min`, `${duration(median)} median`, `${duration(p99)} at p99`]),
    fullIn < FULL_SOON && ['Disk full (estimate)', badge('bad', `in ${span(fullIn)}`)],
  ]);
}

/** The actions for a peer whose worst link is `link`. The node refuses to retire or seal a site with which it has a working link. */
export function peerOrders({ peers }, { id, state, mailbox }) {
  if (state === 'paused') return [resumePeer(id)];
  const isUnreachable = state === 'connecting' && !mailbox && peers.every((link) => link.id !== id || isDown(link));
  return isUnreachable ? [restartPeer(id), retirePeer(id), sealPeer(id)] : [restartPeer(id)];
}

/** Those actions as buttons. The ones that can lose writes come after the advice, and have to be unfolded. */
export function peerActions(status, link, again) {
  const [harmless, ...destructive] = peerOrders(status, link);
  const isUnreachable = destructive.length > 0;
  return [
    isUnreachable && el('p', null, `Check that ${link.id} is running and reachable. The log is retained for it, and the link reconnects by itself.`),
    orderButtons([harmless], again),
    isUnreachable && el('details', { class: 'lost' }, el('summary', null, `If ${link.id} is permanently lost`), orderButtons(destructive, again)),
  ];
}

/** One row for each peer that is sealed or has links that are down. A link becomes a problem only once work has been stuck on it. */
function downLinksPart(status, down, again) {
  const linked = [...byPeer(down)].map(([id, links]) => {
    const link = worstLink(links);
    return [
      id,
      treeNames([...new Set(links.map(({ tree }) => tree))]),
      stateOf({ state: shownState(link, status.problems), reason: link.reason }),
      backlogCell(status.peers.filter((each) => each.id === id)),
      peerActions(status, link, again),
    ];
  });
  const sealed = sealedSites(status).map((id) => [
    id, 'all', stateOf({ state: 'sealed', reason: 'This site refuses its writes, and retains no log for it.' }), '\u2014',
    orderButtons([resumePeer(id), retirePeer(id)], again),
  ]);
  const rows = [...linked, ...sealed];
  return rows.length > 0 && part('down', 'Peers that are not replicating',
    table('The worst state of each peer', ['Peer', 'Trees', 'State', 'Lag', 'Actions'], rows, rows.map(([id]) => id)));
}

/** Charts for the links and sinks that have lagged recently. Returns nothing if none has. */
function lagPart(status, history) {
  const links = history.links.filter(({ peer }) => status.peers.some(({ id }) => id === peer))
    .map((lines) => ({ ...lines, label: `${lines.direction === 'send' ? 'To' : 'From'} ${lines.peer}` }));
  const sinks = history.sinks.filter((lines) => status.sinks.some(({ name, tree }) => name === lines.name && tree === lines.tree))
    .map((lines) => ({ ...lines, label: `Sink ${lines.name} of ${lines.tree}` }));
  const peak = (lines) => Math.max(0, ...lines.lag_seconds);
  const lagging = [...links, ...sinks].filter((lines) => peak(lines) >= CHARTED_LAG).sort((a, b) => peak(b) - peak(a));
  return lagging.length > 0 && part('lag', 'Recent lag',
    el('div', { class: 'grid' }, lagging.slice(0, CHARTED).map((lines) => el('div', { 'data-key': lines.label },
      el('h3', null, lines.label),
      el('div', { class: 'charts' },
        chart('Lag (time)', history.times_ms, lines.lag_seconds, span),
        chart('Lag (records)', history.times_ms, lines.lag_entries, count))))),
    lagging.length > CHARTED && el('p', { class: 'quiet' }, `${count(lagging.length - CHARTED)} more had less lag.`));
}
