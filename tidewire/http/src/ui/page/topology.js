// Derives the places and links of the map from a status. Does no I/O and no drawing.

import { backlog, behind, byPeer, edgeNames, keysIn, remoteLinks, sealedSites, sharedTrees, unlistedEdges } from './status.js';
import { bytes, count, many, moment, span } from './words.js';

const LEVELS = {
  caught_up: 'good', working: 'good', streaming: 'busy', running: 'busy', connecting: 'bad', refused: 'bad', halted: 'bad', stalled: 'bad',
  backing_off: 'bad', leased: 'busy', waking: 'busy', idle: 'good', waiting: 'warn', fell_off: 'warn', starting: 'quiet', paused: 'quiet', stopped: 'quiet', removed: 'warn',
  standby: 'good', taking_over: 'warn', snapshot: 'busy', silent: 'bad', writing: 'busy', reading_bundles: 'busy',
  current: 'good', copying: 'busy', comparing: 'busy', stale: 'bad', left_out: 'warn', overdue: 'bad', away: 'quiet', connected: 'good',
  behind: 'busy', no_worker: 'warn', sealed: 'warn',
};
const WORST_FIRST = ['bad', 'warn', 'quiet', 'busy', 'good'];

export const levelOf = (state) => LEVELS[state] ?? 'quiet';
export const wordOf = (state) => String(state).replaceAll('_', ' ');
export const worstFirst = (things) => things.toSorted((a, b) => WORST_FIRST.indexOf(a.level) - WORST_FIRST.indexOf(b.level));

/** The state to show for a link. A mailbox accepts bundles whether or not its peer runs, so it is never "streaming". */
export function shownState({ id, state, direction, mailbox }, problems = []) {
  if (!mailbox || mailbox.problem || !['streaming', 'connecting', 'caught_up'].includes(state)) return state;
  if (problems.some(({ kind, subject }) => kind === 'mailbox_silent' && subject.peer === id)) return 'silent';
  if (state === 'caught_up') return direction === 'send' && !mailbox.two_way ? 'written' : state;
  if (direction === 'receive') return state === 'streaming' && !mailbox.complete ? 'reading_bundles' : 'awaiting_bundles';
  return mailbox.two_way ? 'awaiting_receipt' : 'writing';
}

/** Whether a link carries no writes, for another reason than the normal wait for a mailbox. */
export function isDown(link, problems) {
  const state = shownState(link, problems);
  return state === 'paused' || ['bad', 'warn'].includes(levelOf(state));
}

/** The lag of a source, in the units that the other system can tell. */
export const sourceLag = ({ lag_entries: entries, lag_bytes: size, lag_seconds: seconds }) => [
  typeof entries === 'number' && many(entries, 'change'), typeof size === 'number' && bytes(size), typeof seconds === 'number' && span(seconds),
].filter(Boolean).join(', ');

/** Whether this site is the standby of a sink whose owner it does not hear, so that it cannot know the sink's lag. */
export const lacksOwner = ({ problems = [] }, { name, tree }) =>
  problems.some(({ kind, subject }) => kind === 'sink_owner_unreachable' && subject.sink === name && subject.tree === tree);

/** Whether this site is the standby of a source that has a problem, so that the states of its tables may be old. */
export const hasOldTables = ({ state, problem }) => state === 'standby' && Boolean(problem);

/** Summarizes the tables of a source: "3 of 5 tables current". A source that collects trees reports only those that are not current. */
export function tableSummary(source) {
  const { type, tables = [] } = source;
  if (hasOldTables(source)) return tables.length ? 'last known state' : '';
  if (type === 'trees') return tables.length ? `${many(tables.length, 'tree')} not current` : '';
  const published = tables.filter(({ state }) => state !== 'removed');
  const current = published.filter(({ state }) => state === 'current').length;
  return published.length ? `${count(current)} of ${many(published.length, 'table')} current` : '';
}

/** Adds the level of a place. One that has a health problem never looks fine, whatever its state. */
function judged(place, { problems = [] }, isAbout) {
  const own = problems.filter(({ severity, subject }) => severity !== 'notice' && isAbout(subject));
  const level = own.length && levelOf(place.state) !== 'bad' ? 'warn' : levelOf(place.state);
  return { ...place, level, problems: own.map(({ description }) => description) };
}

function homesOf({ homes = [] }, site) {
  const trees = homes.filter(({ home }) => home === site).map(({ tree }) => tree);
  return trees.length ? `home of ${trees.length > 1 ? many(trees.length, 'tree') : trees[0]}` : '';
}

function peerPlace(status, name, links) {
  const [outgoing, incoming] = ['send', 'receive'].map((way) => links.filter(({ direction }) => direction === way));
  const states = [...outgoing, ...incoming].map((link) => shownState(link, status.problems));
  const [{ state }] = worstFirst(states.map((shown) => ({ state: shown, level: levelOf(shown) })));
  const { mailbox } = links[0];
  const heard = Math.max(...links.map((link) => link.mailbox?.last_heard_ms ?? 0));
  const arriving = backlog(links, 'receive').entries;
  return judged({
    name,
    state,
    isMailbox: Boolean(mailbox),
    outgoing: outgoing.length > 0,
    incoming: incoming.length > 0,
    kind: mailbox ? `${mailbox.type} mailbox` : homesOf(status, name) || 'site',
    detail: behind(backlog(links)) || (arriving && `${many(arriving, 'record')} to receive`)
      || (heard && `last heard ${moment(heard)}`) || (state === 'caught_up' ? 'no lag' : ''),
  }, status, ({ peer, origin }) => (peer ?? origin) === name);
}

/** The states of edge sites, with the most pressing first. */
const EDGE_STATES = ['overdue', 'sealed', 'away', 'paused', 'connected'];
/** More edge sites than this share one place on the map. */
const SEPARATE_EDGES = 4;

/**
 * Returns the states that at least one edge site is in, with the most pressing first.
 * @param {import('./status.js').EdgeSummary} summary
 */
export const edgeStates = ({ states }) => EDGE_STATES.filter((state) => states[state] > 0);

/**
 * @param {Record<string, any>} status
 * @param {import('./status.js').EdgeSite} site
 * @param {Record<string, any>[]} [links]
 */
function edgePlace(status, { id: name, state, problems, refusal }, links) {
  const linked = links ? peerPlace(status, name, links) : { name, kind: 'site', state, level: levelOf(state), problems: [] };
  const place = state === 'connected' ? linked : { ...linked, state, level: levelOf(state) };
  const reported = [...problems.map(({ description }) => description), refusal].filter(Boolean);
  if (!reported.length) return place;
  return { ...place, level: place.level === 'bad' ? 'bad' : 'warn', problems: [...new Set([...place.problems, ...reported])] };
}

/** Returns the places of the edge sites, which is one for all if there are many. */
function edgePlaces(status, peers) {
  const { edges = [], edge_summary: summary } = status;
  if (!summary) return [];
  if (summary.total <= SEPARATE_EDGES && !unlistedEdges(status)) {
    // The order of the node changes with the states, and a box should stay where it is.
    return edges.toSorted((a, b) => a.id.localeCompare(b.id)).map((site) => edgePlace(status, site, peers.get(site.id)));
  }
  const { total, states, with_problems: withProblems } = summary;
  const [state] = edgeStates(summary);
  // The node lists the absent site with the largest backlog before the other absent ones.
  const waiting = edges.filter((site) => site.state !== 'connected')
    .map(({ id }) => ({ id, ...backlog(peers.get(id) ?? []) })).find(({ entries }) => entries > 0);
  return [{
    name: many(total, 'edge site'),
    kind: '',
    state,
    label: `${count(states[state])} ${state}`,
    level: withProblems > 0 && state !== 'overdue' ? 'warn' : levelOf(state),
    detail: `${count(states.connected ?? 0)} of ${count(total)} connected`,
    note: withProblems > 0 ? `${count(withProblems)} with problems` : waiting && `${waiting.id} lacks ${many(waiting.entries, 'record')}`,
    outgoing: true,
    incoming: true,
    problems: [],
  }];
}

/** Returns the worst link of each pair of other sites. */
function pairsOf(status) {
  const retired = new Set((status.retirements ?? []).map(({ id }) => id));
  const links = remoteLinks(status).filter(({ from, to }) => [from, to].every((site) => site !== status.cluster && !retired.has(site)));
  const pairs = new Map();
  for (const link of worstFirst(links.map((each) => ({ ...each, level: each.stale ? 'quiet' : levelOf(each.state) })))) {
    const key = [link.from, link.to].sort().join(' ');
    if (!pairs.has(key)) pairs.set(key, { ...link, key });
  }
  return [...pairs.values()];
}

/** Returns this site, the other sites, the sources and the sinks, and the links between pairs of other sites. */
export function topology(status) {
  const [peers, pairs, sealed, isPaged] = [byPeer(status.peers), pairsOf(status), sealedSites(status), unlistedEdges(status) > 0];
  // In a paged status, a writer that is not a member may be an edge site of another page, which has its place already.
  const writers = status.trees.flatMap(({ frontier }) => Object.keys(frontier)).filter((name) => !isPaged || status.members.some(({ id }) => id === name));
  const names = new Set([...peers.keys(), ...pairs.flatMap(({ from, to }) => [from, to]), ...writers, ...sealed])
    .difference(edgeNames(status).add(status.cluster));
  const distant = (name) => judged({ name, kind: 'site', state: sealed.includes(name) ? 'sealed' : 'no_direct_link', detail: homesOf(status, name) },
    status, ({ origin }) => origin === name);
  const trees = isPaged ? sharedTrees(status) : status.trees;
  const keys = trees.reduce((all, tree) => all + keysIn(tree), 0);
  return {
    here: {
      name: status.cluster,
      kind: 'this site',
      state: status.health.state,
      level: { ok: 'good', degraded: 'warn' }[status.health.state] ?? 'bad',
      detail: `${many(trees.length, isPaged ? 'shared tree' : 'tree')}, ${many(keys, 'key')}`,
      note: homesOf(status, status.cluster),
      problems: [],
    },
    sites: [...names].sort().map((name) => (peers.has(name) ? peerPlace(status, name, peers.get(name)) : distant(name)))
      .concat(edgePlaces(status, peers)),
    sources: (status.sources ?? []).map((source) => judged({
      ...source,
      incoming: true,
      kind: `${source.type} source for ${source.tree}`,
      address: source.upstream,
      detail: [tableSummary(source), sourceLag(source) && `lag ${sourceLag(source)}`].filter(Boolean).join(', '),
    }, status, (subject) => subject.source === source.name && subject.tree === source.tree)),
    sinks: status.sinks.map((sink) => judged({
      ...sink,
      outgoing: true,
      kind: `${sink.type} sink for ${sink.tree}`,
      address: sink.destination,
      detail: sink.state === 'standby' ? `${sink.owner} ${lacksOwner(status, sink) ? 'is unreachable' : 'delivers'}` : behind(sink.lag),
    }, status, (subject) => subject.sink === sink.name && subject.tree === sink.tree)),
    pairs,
  };
}
