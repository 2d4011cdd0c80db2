// The Replication and delivery page: links, sinks, sources, named readers, consumers, streams and dead letters.

import { deadLettersOf, namedReaders, remoteLinks, sharedTrees, withoutWorker } from './status.js';
import { orderButton } from './dialog.js';
import { el, part, table } from './dom.js';
import {
  command, dropLetter, dropSinkLetter, pauseConsumer, pausePeer, pauseSink, replayLetter, restartPeer, restartSink, resumeConsumer,
  pauseSource, replaySinkLetter, resumePeer, resumeSink, resumeSource, skipInStream, skipItem, takeOverSink, takeOverSource,
} from './orders.js';
import { edgeList, focusSearch, listQuery, restoreSearch, unlistedTrees, withoutEdgeSites } from './edges.js';
import { brokenFirst, destinationOf, directionOf, remoteLinkPart, stateOf } from './overview.js';
import { TREES, askConsumers, askJson, ofTree } from './server.js';
import { isDown, levelOf, shownState, sourceLag, tableSummary, worstFirst } from './topology.js';
import { bytes, count, many, moment, span, visible, withTimes } from './words.js';

export const title = 'Replication and delivery';
export const edgeQuery = ({ query }) => listQuery(query);

const STREAMS = 100;
const SOURCE_TABLES = 50;
/** A shorter lag, in seconds, is normal under load. */
const NOTABLE_LAG = 5;
const NONE = '\u2014';

/** How often this page polls the consumers, in milliseconds, and for how many of them it fetches the progress. */
const CONSUMERS_EVERY = 6_000;
const DETAILED = 20;
/** The number of streams that are listed for each consumer. */
const STREAMS_OF_CONSUMER = 5;

/** Data fetched in addition to the status: streams by tree, dead letters by tree or sink, and consumers. */
const streams = new Map();
const letters = new Map();
let consumers = [];
let consumerErrors = [];
let askedConsumers = 0;
let isOpen = false;

export function enter({ redraw, status, query }) {
  restoreSearch(query);
  // A search or another page of edge sites changes the URL fragment, and needs none of the requests below.
  if (isOpen) return;
  isOpen = true;
  streams.clear();
  letters.clear();
  askedConsumers = 0;
  const sharedFirst = new Set([...sharedTrees(status), ...status.trees]);
  for (const tree of [...sharedFirst].slice(0, TREES)) readStreams(tree.name, '', redraw);
}

export function leave() {
  isOpen = false;
}

/** A link from another page to the search puts the focus there. */
export function arrive({ query }) {
  if (query.has('search')) focusSearch();
}

/** Fetches the consumers with their progress, which only this page shows. */
async function readConsumers(redraw) {
  askedConsumers = Date.now();
  const { found: all, errors } = await askConsumers([...streams.keys()]);
  const details = all.slice(0, DETAILED).map(async ({ id, tree }) =>
    ({ ...await askJson(ofTree(tree, `streams/__ds/subscriptions/${encodeURIComponent(id)}`)), tree }));
  const known = await Promise.allSettled(details);
  consumers = all.map((consumer, at) => known[at]?.value ?? { ...consumer, streams: undefined });
  consumerErrors = errors;
  redraw();
}

async function readStreams(tree, after, redraw) {
  const known = after ? streams.get(tree).found : [];
  streams.set(tree, { found: known });
  try {
    const query = new URLSearchParams({ limit: STREAMS, ...(after && { after }) });
    const page = await askJson(`${ofTree(tree, 'streams')}?${query}`);
    streams.set(tree, { found: [...known, ...page.streams], next: page.next });
  } catch (error) {
    streams.set(tree, { found: known, said: error.message });
  }
  redraw();
}

export function draw(view) {
  const { status, again, redraw } = view;
  if (Date.now() - askedConsumers >= CONSUMERS_EVERY) readConsumers(redraw);
  const isAside = status.trees.some(deadLettersOf) || status.sinks.some((sink) => sink.dead_letters);
  const named = status.trees.flatMap(namedReaders);
  const others = withoutEdgeSites(status);
  const parts = [
    isAside && part('letters', 'Dead letters', letterLists(status, redraw, again)),
    others.peers.length > 0 && part('links', 'Peers', linkTables(others, again)),
    edgeList(view),
    remoteLinkPart(remoteLinks(status)),
    status.sinks.length > 0 && part('sinks', 'Sinks', sinkTable(status, again)),
    status.sources?.length > 0 && part('sources', 'Sources', sourceTable(status.sources, again), status.sources.map((source) => copiedTables(source, status))),
    named.length > 0 && part('named', 'Named readers', namedTable(named)),
    otherTrees(status, redraw),
    unlistedTrees(status),
    consumers.length + consumerErrors.length > 0 && part('consumers', 'Consumers', consumerErrors.map((error) => el('p', { role: 'status' }, error)),
      consumers.length > 0 && consumerTable(() => { readConsumers(redraw); again(); })),
    [...streams.values()].some(({ found, said }) => found.length || said) && part('streams', 'Streams', streamTable(redraw)),
  ];
  return parts.some(Boolean) ? parts : el('p', null, 'This site has no peers, sinks, sources, named readers, consumers or streams.');
}

const behind = (lag) => (lag.entries ? `${many(lag.entries, 'record')}, ${bytes(lag.bytes)}, ${span(lag.seconds)}`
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
    stateOf({ state: shownState(link, status.problems), reason: link.reason && withTimes(link.reason) }),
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

function sinkTable(status, again) {
  const rows = sinksOf(status).map((sink) => [
    sink.name,
    sink.tree,
    [el('p', null, sink.type), destinationOf(sink), sink.patterns && el('p', null, `Streams: ${visible(sink.patterns.join(', '))}`)],
    [stateOf(sink), ownerOf(sink)],
    behind(sink.lag),
    [sink.checkpoint ? el('code', null, sink.checkpoint) : NONE, el('p', null, `${many(sink.delivered, 'record')} delivered since startup`)],
    failuresOf(sink),
    el('div', { class: 'buttons' }, sink.state === 'paused'
      ? orderButton(resumeSink(sink), again)
      : [orderButton(sink.state === 'standby' ? takeOverSink(sink) : restartSink(sink), again), orderButton(pauseSink(sink), again)]),
  ]);
  return table('Sinks deliver the changes of a tree to another system', ['Sink', 'Tree', 'Destination', 'State', 'Lag', 'Position', 'Failures', 'Actions'], rows,
    status.sinks.map((sink) => `${sink.tree} ${sink.name}`));
}

/** The tables that a source copies, with those that need attention first. */
function copiedTables(source, status) {
  const tables = worstFirst((source.tables ?? []).map((each) => ({ ...each, level: levelOf(each.state) })));
  const rows = tables.slice(0, SOURCE_TABLES).map(({ name, state, problem, rows: read, estimated_rows: estimate }) =>
    [visible(name), stateOf({ state, reason: problem }), read ? `${count(read)}${estimate > read ? ` of about ${count(estimate)}` : ''}` : NONE]);
  return rows.length > 0 && [
    table(`${source.name}: ${tableSummary(source, status)}`, ['Table', 'State', 'Rows read'], rows, tables.map(({ name }) => name)),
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
    [stateOf(source), ownerOf(source)],
    sourceLag(source) || NONE,
    [source.position ? el('code', null, visible(source.position)) : NONE,
      source.partial_transaction ? el('p', null, 'A transaction is partly applied.') : null,
      el('p', null, `${many(source.applied, 'change')} applied${source.skipped ? ` and ${count(source.skipped)} skipped` : ''} since startup`)],
    failuresOf(source),
    el('div', { class: 'buttons' }, [remedyOf(source), source.state !== 'paused' && pauseSource(source)]
      .filter(Boolean).map((order) => orderButton(order, again))),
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
    el('li', { 'data-key': path }, visible(`${path}: ${isLost ? 'position lost' : many(failures, 'failure')}, ${error} `),
      orderButton(skipInStream(consumer, path), again))));
}

/** Describes how a consumer gets its work. The path of a webhook may be secret, so it is left out. */
const modeOf = ({ webhook, retry_forever: retriesForever }) =>
  (webhook ? `Webhook to ${webhook.url.split(/[/?]/)[2]}` : retriesForever && 'Retries forever');

function consumerTable(again) {
  const rows = consumers.map((consumer) => {
    const { state, reason, error, holder, stream, failures, retry_at_ms: next } = consumer.now;
    const tried = failures ? `${count(failures)} in a row${consumer.webhook ? '' : ` on an item in ${stream}`}, next retry at ${moment(Number(next))}` : NONE;
    return [
      [visible(consumer.id), modeOf(consumer) && el('p', null, modeOf(consumer))],
      consumer.tree,
      consumer.home ?? NONE,
      stateOf({ state, reason: reason || error || (holder && `${consumer.shared ? 'workers' : 'worker'}: ${holder}`) || withoutWorker(consumer) }),
      progress(consumer),
      consumer.stuck_streams?.length ? stuckStreams(consumer, again) : visible(tried),
      el('div', { class: 'buttons' }, state === 'paused'
        ? [orderButton(resumeConsumer(consumer), again), orderButton(skipItem(consumer), again)]
        : orderButton(pauseConsumer(consumer), again)),
    ];
  });
  return table('Consumers process the items of streams in order', ['Consumer', 'Tree', 'Home site', 'State', 'Items processed', 'Failures', 'Actions'], rows,
    consumers.map((consumer) => `${consumer.tree} ${consumer.id}`));
}

/** Describes the keys of a key stream. Returns an empty string for any other stream. */
function keysOf({ key_prefix: prefix, missing_key: missing }) {
  return prefix ? ` (keys under ${visible(prefix)}${missing ? `, waiting for ${visible(missing)}` : ''})` : '';
}

function streamTable(redraw) {
  const said = [...streams].filter(([, { said }]) => said).map(([tree, { said }]) => el('p', { role: 'status' }, `${tree}: ${said}`));
  const all = [...streams].flatMap(([tree, { found }]) => found.map((stream) => ({ tree, ...stream })));
  const more = [...streams].filter(([, { next }]) => next).map(([tree, { next }]) =>
    el('button', { type: 'button', onclick: () => readStreams(tree, next, redraw) }, `Load more from ${tree}`));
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

function otherTrees(status, redraw) {
  const others = status.trees.filter((tree) => !streams.has(tree.name));
  const select = ({ target }) => {
    askedConsumers = 0;
    if (target.value) readStreams(target.value, '', redraw);
  };
  return others.length > 0 && el('p', null, `Consumers and streams are shown for ${count(streams.size)} of ${many(streams.size + others.length, 'tree')}. `,
    el('label', { for: 'other-trees' }, 'Add a tree'), ' ',
    el('select', { id: 'other-trees', onchange: select },
      el('option', { value: '' }, 'Select a tree'), others.map((tree) => el('option', { 'data-key': tree.name, value: tree.name }, tree.name))));
}

function letterLists(status, redraw, again) {
  const places = [
    ...status.trees.filter(deadLettersOf).map((tree) => ({ tree: tree.name, number: deadLettersOf(tree) })),
    ...sinksOf(status).filter((sink) => sink.dead_letters).map((sink) => ({ tree: sink.tree, sink, number: sink.dead_letters })),
  ];
  return places.map(({ tree, sink, number }) => {
    const key = sink ? `${tree}/${sink.name}` : tree;
    const known = letters.get(key);
    const read = async () => {
      const path = sink
        ? `/v1/admin/dead-letters/${encodeURIComponent(sink.name)}?tree=${encodeURIComponent(tree)}`
        : `/v1/admin/trees/${encodeURIComponent(tree)}/dead-letters`;
      letters.set(key, { ...letters.get(key), number });
      try {
        letters.set(key, { number, found: (await askJson(path)).dead_letters });
      } catch (error) {
        letters.set(key, { number, said: error.message });
      }
      redraw();
    };
    if (known?.number !== number) read();
    const done = () => { read(); again(); };
    return el('div', { 'data-key': key },
      el('h3', null, sink ? `Rejected by the destination of ${sink.name} (${tree})` : `Could not be applied to ${tree}`),
      known?.said && el('p', { role: 'status' }, known.said),
      known?.found && letterTable(known.found, sink, tree, done));
  });
}

function letterTable(found, sink, tree, done) {
  const rows = found.map((letter) => [
    [visible(letter.key ?? letter.key_base64 ?? NONE), letter.records > 1 && ` and ${many(letter.records - 1, 'more record')}`],
    `${letter.op ?? 'unknown'}, ${bytes(letter.value_bytes ?? letter.bytes ?? 0)}`,
    visible(withTimes(letter.reason ?? letter.error ?? '')),
    moment(letter.first_seen_ms ?? letter.parked_ms),
    el('code', null, letter.dot),
    el('div', { class: 'buttons' }, sink
      ? [!sink.patterns && orderButton(replaySinkLetter(sink, letter.dot), done), orderButton(dropSinkLetter(sink, letter.dot), done)]
      : [orderButton(replayLetter(tree, letter.dot), done), orderButton(dropLetter(tree, letter.dot), done)]),
  ]);
  const caption = sink?.patterns
    ? 'Stream items cannot be replayed. Append an item again if it is still needed, and then drop it here'
    : 'These records are kept until you replay or drop them';
  return table(caption, ['Key', 'Operation', 'Reason', 'First seen', 'Record ID', 'Actions'], rows, found.map((letter) => letter.dot));
}
