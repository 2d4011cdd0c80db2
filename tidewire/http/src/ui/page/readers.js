// The Replication and delivery page: links, sinks, sources, named readers, consumers, streams and dead letters.

import { deadLettersOf, namedReaders, remoteLinks, sharedTrees, sizeOfLag, versionOf, withoutWorker } from './status.js';
import { orderButton, orderButtons } from './dialog.js';
import { badge, el, part, prose, table } from './dom.js';
import {
  command, dropLetter, dropSinkLetter, pauseConsumer, pausePeer, pauseSink, replayLetter, restartPeer, restartSink, resumeConsumer,
  pauseSource, replaySinkLetter, resumePeer, resumeSink, resumeSource, skipInStream, skipItem, takeOverSink, takeOverSource,
} from './orders.js';
import { edgeList, focusSearch, listQuery, unlistedTrees, withoutEdgeSites } from './edges.js';
import { brokenFirst, destinationOf, directionOf, lastKnown, remoteLinkPart, stateOf } from './overview.js';
import { askJson, failureOf, hasRole, ofTree } from './server.js';
import { hasOldTables, isDown, lacksOwner, levelOf, shownState, sourceLag, tableSummary, worstFirst } from './topology.js';
import { bytes, count, many, moment, span, visible } from './words.js';

export const title = 'Replication and delivery';
export const edgeQuery = ({ query }) => listQuery(query);

const STREAMS = 100;
const SOURCE_TABLES = 50;
/** A shorter lag, in seconds, is normal under load. */
const NOTABLE_LAG = 5;
const NONE = '\u2014';

/** The number of trees whose streams and consumers are fetched without being selected. */
const TREES = 10;
/** The number of consumers in each tree whose progress is fetched. */
const DETAILED = 20;
/** The number of streams that are listed for each consumer. */
const STREAMS_OF_CONSUMER = 5;
/** How often a list is fetched although the status shows no change, and the timeout of that, in milliseconds. */
const REFRESH_EVERY = 6_000;
const PATIENCE = 10_000;

/** The lists that are fetched in addition to the status, by name. Each has its `value` or an `error`. */
const lists = new Map();
/** The number of pages of streams to fetch, for each tree that the user has added or extended. */
const pagesByTree = new Map();
/** Failed lists are retried one at a time. A tree that is not ready answers slowly, and a browser has few connections. */
let retries = Promise.resolve();

export const enter = refresh;

export function leave() {
  lists.clear();
}

/** A link from another page to the search puts the focus there. */
export function arrive({ query }) {
  if (query.has('search')) focusSearch();
}

/** The trees whose streams and consumers are shown. */
const shownTrees = (status) => [...new Set([...sharedTrees(status), ...status.trees])].filter(({ name }, at) => at < TREES || pagesByTree.has(name));

/** The trees and sinks that have dead letters. */
const letterPlaces = (status) => [
  ...status.trees.map((tree) => ({ key: tree.name, tree: tree.name, number: deadLettersOf(tree) })),
  ...sinksOf(status).map((sink) => ({ key: `${sink.tree}/${sink.name}`, tree: sink.tree, sink, number: sink.dead_letters })),
].filter(({ number }) => number > 0);

/** Fetches the lists that are missing, have failed or may have changed, and forgets those that are no longer shown. */
export function refresh({ status, redraw }) {
  const wanted = [
    ...shownTrees(status).map((tree) => {
      const pages = pagesByTree.get(tree.name) ?? 1;
      return [`streams ${tree.name}`, `${versionOf(status, tree)} ${pages}`, (get) => readStreams(tree.name, pages, get)];
    }),
    ...(hasRole('admin') ? letterPlaces(status) : []).map((place) => [`letters ${place.key}`, place.number, (get) => readLetters(place, get)]),
  ];
  for (const name of lists.keys()) {
    if (!wanted.some(([other]) => other === name)) lists.delete(name);
  }
  for (const [name, version, read] of wanted) {
    if (!lists.has(name)) lists.set(name, {});
    const list = lists.get(name);
    const isCurrent = !list.error && list.version === version && Date.now() - list.at < REFRESH_EVERY;
    if (isCurrent || list.isLoading) continue;
    Object.assign(list, { version, at: Date.now(), isLoading: true });
    const start = () => load(list, read, redraw);
    if (list.error) retries = retries.then(start);
    else start();
  }
}

async function load(list, read, redraw) {
  const signal = AbortSignal.timeout(PATIENCE);
  try {
    Object.assign(list, { value: await read((path) => askJson(path, { signal })), error: undefined });
  } catch (error) {
    Object.assign(list, { value: undefined, error: failureOf(error) });
  }
  list.isLoading = false;
  redraw();
}

/** Fetches up to `pages` pages of a list, whose items are in the field `field`. */
async function readPages(path, field, query, pages, get) {
  const [found, parameters] = [[], new URLSearchParams(query)];
  for (let number = 0; number < pages; number += 1) {
    const page = await get(`${path}?${parameters}`);
    found.push(...page[field]);
    if (!page.next) return { found, hasMore: false };
    parameters.set('after', page.next);
  }
  return { found, hasMore: true };
}

/** Fetches the streams of a tree, and its consumers with their progress. */
async function readStreams(tree, pages, get) {
  const path = ofTree(tree, 'streams/__ds/subscriptions');
  const { found: listed } = await readPages(path, 'subscriptions', {}, Infinity, get);
  const details = await Promise.allSettled(listed.slice(0, DETAILED).map(({ id }) => get(`${path}/${encodeURIComponent(id)}`)));
  // The streams come last, so that none is shorter than its consumers say.
  const { found: streams, hasMore } = await readPages(ofTree(tree, 'streams'), 'streams', { limit: STREAMS }, pages, get);
  return {
    consumers: listed.map((consumer, at) => ({ ...(details[at]?.value ?? { ...consumer, streams: undefined }), tree })),
    streams: streams.map((stream) => ({ tree, ...stream })),
    hasMore,
  };
}

async function readLetters({ tree, sink }, get) {
  const path = sink
    ? `/v1/admin/dead-letters/${encodeURIComponent(sink.name)}?tree=${encodeURIComponent(tree)}`
    : `/v1/admin/trees/${encodeURIComponent(tree)}/dead-letters`;
  return (await get(path)).dead_letters;
}

export function draw(view) {
  const { status, again, redraw } = view;
  const [places, named, others] = [letterPlaces(status), status.trees.flatMap(namedReaders), withoutEdgeSites(status)];
  const trees = shownTrees(status).map(({ name }) => ({ name, ...lists.get(`streams ${name}`) }));
  const consumers = trees.flatMap(({ value }) => value?.consumers ?? []);
  const addPage = (tree, pages) => {
    pagesByTree.set(tree, pages);
    refresh(view);
    redraw();
  };
  const parts = [
    places.length > 0 && part('letters', 'Dead letters', places.map((place) => letterList(place, again))),
    (others.peers.length > 0 || others.members?.length > 0) && part('links', 'Peers', linkTables(others, again)),
    edgeList(view),
    remoteLinkPart(remoteLinks(status)),
    status.sinks.length > 0 && part('sinks', 'Sinks', sinkTable(status, again)),
    status.sources?.length > 0 && part('sources', 'Sources', sourceTable(status.sources, again), status.sources.map(copiedTables)),
    named.length > 0 && part('named', 'Named readers', namedTable(named)),
    otherTrees(status, trees, addPage),
    unlistedTrees(status),
    consumers.length > 0 && part('consumers', 'Consumers', consumerTable(consumers, again)),
    trees.some(({ value, error }) => error || value?.streams.length) && part('streams', 'Streams', streamTable(trees, addPage)),
  ];
  if (parts.some(Boolean)) return parts;
  return el('p', null, trees.every(({ value }) => value) ? 'This site has no peers, sinks, sources, named readers, consumers or streams.' : 'Loading\u2026');
}

const behind = (lag) => (lag.entries ? `${many(lag.entries, 'record')}${sizeOfLag(lag)}, ${span(lag.seconds)}`
  : lag.seconds >= 1 ? `last caught up ${span(lag.seconds)} ago` : 'none');

/** The progress of a link through its mailbox. */
const mailboxOf = ({ type, bundle, receipted, repeated, last_heard_ms: heard }) => el('p', null,
  `Mailbox (${type}): bundle ${count(bundle)}`,
  typeof receipted === 'number' ? `, receipt ${count(receipted)}` : '',
  repeated ? `, ${count(repeated)} repeated` : '',
  heard ? [', last heard ', moment(heard)] : '');

function linkTable(status, links) {
  const rows = links.map((link) => [
    link.id,
    link.tree,
    link.mailbox ? [directionOf(link.direction), mailboxOf(link.mailbox)] : directionOf(link.direction),
    stateOf({ state: shownState(link, status.problems), reason: link.reason }),
    behind(link.lag),
    link.last_ack ? moment(link.last_ack) : NONE,
  ]);
  return table('Replication links, one for each peer, tree and direction', ['Peer', 'Tree', 'Direction', 'State', 'Lag', 'Last acknowledged'], rows,
    links.map((link) => `${link.id} ${link.tree} ${link.direction}`));
}

function linkTables(status, again) {
  const { peers, problems, members = [] } = status;
  const isFine = ({ state, mailbox, lag }) => !mailbox && (state === 'caught_up' || (state === 'streaming' && lag.seconds < NOTABLE_LAG));
  return [
    brokenFirst(peers.toSorted((a, b) => isDown(b, problems) - isDown(a, problems)), isFine, (links) => linkTable(status, links)),
    el('ul', { class: 'orders' }, members.map((member) => el('li', { 'data-key': member.id },
      el('span', null, member.id, member.sealed ? ' (sealed)' : member.paused ? ' (paused)' : '', readLimits(member.peer?.read_prefixes)),
      member.sealed || member.paused
        ? orderButton(resumePeer(member.id), again)
        : [orderButton(pausePeer(member.id), again), orderButton(restartPeer(member.id), again)]))),
  ];
}

/**
 * The key prefixes to which a peer is limited, as text to follow its name.
 * @param {Record<string, string[]>} [prefixes]
 */
const readLimits = (prefixes = {}) => Object.entries(prefixes)
  .map(([tree, allowed]) => `; may read only ${allowed.join(', ')} of ${tree}`).join('');

/** The owner and the standbys of a sink or source that several sites have. */
const ownerOf = ({ owner, standbys = [] }) => (owner
  ? el('p', null, `Owner: ${owner}. ${standbys.length ? `Standbys: ${standbys.join(', ')}.` : 'No standby.'}`)
  : null);

const failuresOf = ({ failures, next_try_ms: next }) =>
  (failures ? `${count(failures)} in a row${next ? `, next retry at ${moment(next)}` : ''}` : NONE);

/** Returns the sinks. Those that deliver stream items get their `patterns`. */
const sinksOf = ({ sinks, sink_streams: byTree = {} }) => sinks.map((sink) => {
  const patterns = byTree[sink.tree]?.[sink.name];
  return Array.isArray(patterns) ? { ...sink, patterns } : sink;
});

/** A sink that was removed from the configuration has no actions here. Its state names the command that releases the log. */
function sinkOrders(sink) {
  if (sink.state === 'removed') return [];
  return sink.state === 'paused' ? [resumeSink(sink)] : [sink.state === 'standby' ? takeOverSink(sink) : restartSink(sink), pauseSink(sink)];
}

function sinkTable(status, again) {
  const rows = sinksOf(status).map((sink) => [
    sink.name,
    sink.tree,
    [el('p', null, sink.type), destinationOf(sink), sink.patterns && el('p', null, `Streams: ${visible(sink.patterns.join(', '))}`)],
    [lacksOwner(status, sink) ? badge('warn', 'standby, owner unreachable') : stateOf(sink), ownerOf(sink)],
    lacksOwner(status, sink) ? 'unknown' : behind(sink.lag),
    [sink.checkpoint ? el('code', null, sink.checkpoint) : NONE, el('p', null, `${many(sink.delivered, 'record')} delivered since startup`)],
    failuresOf(sink),
    orderButtons(sinkOrders(sink), again),
  ]);
  return table('Sinks deliver the changes of a tree to another system', ['Sink', 'Tree', 'Destination', 'State', 'Lag', 'Position', 'Failures', 'Actions'], rows,
    status.sinks.map((sink) => `${sink.tree} ${sink.name}`));
}

/** The tables that a source copies, with those that need attention first. */
function copiedTables(source) {
  const tables = worstFirst((source.tables ?? []).map((each) => ({ ...each, level: levelOf(each.state) })));
  const shown = (state, reason) => (hasOldTables(source) ? lastKnown(state) : stateOf({ state, reason }));
  const rows = tables.slice(0, SOURCE_TABLES).map(({ name, state, problem, rows: read, estimated_rows: estimate }) =>
    [visible(name), shown(state, problem), read ? `${count(read)}${estimate > read ? ` of about ${count(estimate)}` : ''}` : NONE]);
  return rows.length > 0 && [
    table(`${source.name}: ${tableSummary(source)}`, [source.type === 'trees' ? 'Tree' : 'Table', 'State', 'Rows read'], rows, tables.map(({ name }) => name)),
    tables.length > rows.length && el('p', null, `and ${many(tables.length - rows.length, 'more table')}`),
  ];
}

/** The action that gets a source going, if there is one for its state. */
const remedyOf = (source) => ({ paused: resumeSource, halted: resumeSource, standby: takeOverSource }[source.state]?.(source));

function sourceTable(sources, again) {
  const rows = sources.map((source) => [
    source.name,
    source.tree,
    [el('p', null, source.type), destinationOf({ destination: source.upstream })],
    [stateOf(source, hasOldTables(source) ? 'warn' : undefined), ownerOf(source)],
    sourceLag(source) || NONE,
    [source.position ? el('code', null, visible(source.position)) : NONE,
      source.partial_transaction ? el('p', null, 'A transaction is partly applied.') : null,
      el('p', null, `${many(source.applied, 'change')} applied${source.skipped ? ` and ${count(source.skipped)} skipped` : ''} since startup`)],
    failuresOf(source),
    orderButtons([remedyOf(source), !['paused', 'removed'].includes(source.state) && pauseSource(source)], again),
  ]);
  return table('Sources bring the changes of another system into a tree', ['Source', 'Tree', 'Reads from', 'State', 'Lag', 'Position', 'Failures', 'Actions'], rows,
    sources.map((source) => `${source.tree} ${source.name}`));
}

function namedTable(readers) {
  const kept = ({ state, ttl_seconds: ttl, silent_seconds: silent }) =>
    ({ reading: 'while it is connected', silent: `for another ${span(Math.max(0, ttl - silent))}` }[state] ?? 'not retained');
  const rows = readers.map((reader) => [reader.name, reader.tree, stateOf(reader), reader.state === 'fell_off' ? NONE : behind(reader.lag), kept(reader)]);
  return table('Clients that follow changes from a position stored on this site', ['Reader', 'Tree', 'State', 'Lag', 'Log retained'], rows,
    readers.map((reader) => `${reader.tree} ${reader.name}`));
}

/** The number of the item at a position; 0 before the first one. */
const numberOf = (offset) => count(Number(offset.split('_')[1] ?? 0));

function progress({ id, tree, streams: all, streams_truncated: isTruncated }) {
  if (!all) return ['Not fetched. Run ', el('code', null, command(['consumers', 'show', id, '--tree', tree]))];
  const more = all.length - STREAMS_OF_CONSUMER;
  return all.length ? el('ul', null,
    all.slice(0, STREAMS_OF_CONSUMER).map((of) => el('li', null, `${visible(of.path)}: ${numberOf(of.acked_offset)} of ${numberOf(of.tail_offset)}`)),
    more > 0 && el('li', null, `and ${isTruncated ? 'over ' : ''}${many(more, 'more stream')}`)) : NONE;
}

/** Lists the streams in which a consumer that retries forever is stuck. */
function stuckStreams(consumer, again) {
  return el('ul', null, consumer.stuck_streams.slice(0, STREAMS_OF_CONSUMER).map(({ path, position_lost: isLost, failures, error }) =>
    el('li', { 'data-key': path }, prose(`${path}: ${isLost ? 'position lost' : many(failures, 'failure')}, ${error} `),
      orderButton(skipInStream(consumer, path), again))));
}

/** Describes how a consumer gets its work. The path of a webhook may be secret, so it is left out. */
const modeOf = ({ webhook, retry_forever: retriesForever }) =>
  (webhook ? `Webhook to ${webhook.url.split(/[/?]/)[2]}` : retriesForever && 'Retries forever');

function consumerTable(consumers, again) {
  const rows = consumers.map((consumer) => {
    const { state, reason, error, holder, stream, failures, retry_at_ms: next } = consumer.now;
    // A consumer is `waking` while it has work that no worker has claimed.
    const shown = state === 'waking' && !consumer.webhook ? 'no_worker' : state;
    const tried = failures ? `${count(failures)} in a row${consumer.webhook ? '' : ` on an item in ${stream}`}, next retry at ${moment(Number(next))}` : NONE;
    return [
      [visible(consumer.id), modeOf(consumer) && el('p', null, modeOf(consumer))],
      consumer.tree,
      consumer.home ?? NONE,
      stateOf({ state: shown, reason: reason || error || (holder && `${consumer.shared ? 'workers' : 'worker'}: ${holder}`) || withoutWorker(consumer) }),
      progress(consumer),
      consumer.stuck_streams?.length ? stuckStreams(consumer, again) : visible(tried),
      orderButtons(state === 'paused' ? [resumeConsumer(consumer), skipItem(consumer)] : [pauseConsumer(consumer)], again),
    ];
  });
  return table('Consumers process the items of streams in order', ['Consumer', 'Tree', 'Home site', 'State', 'Items processed', 'Failures', 'Actions'], rows,
    consumers.map((consumer) => `${consumer.tree} ${consumer.id}`));
}

/** Describes the keys of a key stream. Returns an empty string for any other stream. */
function keysOf({ key_prefix: prefix, missing_key: missing }) {
  return prefix ? ` (keys under ${visible(prefix)}${missing ? `, waiting for ${visible(missing)}` : ''})` : '';
}

function streamTable(trees, addPage) {
  const said = trees.filter(({ error }) => error).map(({ name, error }) =>
    el('p', { role: 'status' }, prose(`Could not list the streams and consumers of ${name}: ${error}`)));
  const all = trees.flatMap(({ value }) => value?.streams ?? []);
  const more = trees.filter(({ value }) => value?.hasMore).map(({ name }) =>
    el('button', { type: 'button', onclick: () => addPage(name, (pagesByTree.get(name) ?? 1) + 1) }, `Load more from ${name}`));
  if (!all.length) return said;
  const rows = all.map((stream) => [
    visible(stream.path) + keysOf(stream),
    stream.tree,
    stream.home ?? NONE,
    stream.last ? `${count(stream.first)} to ${count(stream.last)}${stream.closed ? ', closed' : ''}` : stream.closed ? 'none, closed' : 'none',
    visible(stream.content_type ?? ''),
  ]);
  return [said, table('Append-only sequences of numbered items', ['Stream', 'Tree', 'Home site', 'Item numbers', 'Content type'], rows,
    all.map((stream) => `${stream.tree} ${stream.path}`)), el('div', { class: 'buttons' }, more)];
}

function otherTrees(status, shown, addPage) {
  const others = status.trees.filter((tree) => shown.every(({ name }) => name !== tree.name));
  const select = ({ target }) => target.value && addPage(target.value, 1);
  return others.length > 0 && el('p', null, `Consumers and streams are shown for ${count(shown.length)} of ${many(status.trees.length, 'tree')}. `,
    el('label', { for: 'other-trees' }, 'Add a tree'), ' ',
    el('select', { id: 'other-trees', onchange: select },
      el('option', { value: '' }, 'Select a tree'), others.map((tree) => el('option', { 'data-key': tree.name, value: tree.name }, tree.name))));
}

function letterList({ key, tree, sink, number }, again) {
  const { value, error } = lists.get(`letters ${key}`) ?? {};
  return el('div', { 'data-key': key },
    el('h3', null, sink ? `Rejected by the destination of ${sink.name} (${tree})` : `Could not be applied to ${tree}`),
    !hasRole('admin') && el('p', null, `${many(number, 'dead letter')}. Listing them needs a token with the admin role.`),
    error && el('p', { role: 'status' }, prose(error)),
    value && letterTable(value, sink, tree, again));
}

function letterTable(found, sink, tree, done) {
  const rows = found.map((letter) => [
    [visible(letter.key ?? letter.key_base64 ?? NONE), letter.records > 1 && ` and ${many(letter.records - 1, 'more record')}`],
    `${letter.op ?? 'unknown'}, ${bytes(letter.value_bytes ?? letter.bytes ?? 0)}`,
    prose(letter.reason ?? letter.error ?? ''),
    moment(letter.first_seen_ms ?? letter.parked_ms),
    el('code', null, letter.dot),
    orderButtons(sink
      ? [!sink.patterns && replaySinkLetter(sink, letter.dot), dropSinkLetter(sink, letter.dot)]
      : [replayLetter(tree, letter.dot), dropLetter(tree, letter.dot)], done),
  ]);
  const caption = sink?.patterns
    ? 'Stream items cannot be replayed. Append an item again if it is still needed, and then drop it here'
    : 'These records are kept until you replay or drop them';
  return table(caption, ['Key', 'Operation', 'Reason', 'First seen', 'Record ID', 'Actions'], rows, found.map((letter) => letter.dot));
}
