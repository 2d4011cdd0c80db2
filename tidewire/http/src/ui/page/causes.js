// Derives the list of current problems, most severe first, from the node's status and history. Does no I/O, and does not
// depend on the wording of the node's messages.

import {
  collect, restartPeer, restartSink, resumeConsumer, resumePeer, resumeSink, resumeSource, retirePeer, sealPeer, skipItem,
  takeOverSink, takeOverSource,
} from './orders.js';
import { bytes, many, moment, span, withTimes } from './words.js';

/** Retaining `MUCH` bytes of a log is a problem in itself. `SOME` bytes are mentioned as part of another problem. */
const MUCH = 16 * 1024 * 1024;
const SOME = 1024 * 1024;
/** A working peer or sink with this much lag is reported as falling behind. */
const SLOW_SECONDS = 30;
/** The same threshold for a running sink that reports a reason for its lag. */
const SLOW_WITH_REASON_SECONDS = 5;
const DAY = 86_400;

const GRAVE = { refused: 5, fell_off: 4, connecting: 3, waiting: 2, paused: 1 };
const list = (things) => [...new Set(things)].join(', ');

/** Whether a link is waiting for its mailbox. That is normal until the node's health says otherwise. */
const awaitsMailbox = (link) => Boolean(link.mailbox) && link.state !== 'refused' && link.state !== 'paused';

/** Groups links by peer. */
export function byPeer(links) {
  const peers = new Map();
  for (const link of links) peers.set(link.id, [...(peers.get(link.id) ?? []), link]);
  return peers;
}

/** Combines links into one, with the worst state, the longest lag and the total of records and bytes. */
export function together(links) {
  const worst = [...links].sort((a, b) => (GRAVE[b.state] ?? (b.state === 'streaming' ? 0.5 : 0)) - (GRAVE[a.state] ?? (a.state === 'streaming' ? 0.5 : 0)))[0];
  const sum = (of) => links.reduce((all, link) => all + link.lag[of], 0);
  return { ...worst, lag: { entries: sum('entries'), bytes: sum('bytes'), seconds: Math.max(...links.map((link) => link.lag.seconds)) } };
}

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

/** Describes a lag: "2,506 records behind (48 s)". */
export const behind = ({ entries, seconds }) => `${many(entries, 'record')} behind (${span(seconds)})`;

const waiting = (lag) => (lag.entries ? `${behind(lag)}.` : '');

/** Returns the number of bytes by which this site's logs grew in the last hour. */
export function growth(history) {
  const known = (history?.all_trees?.log_bytes ?? []).filter((point) => point !== null);
  return known.length ? Math.max(0, known.at(-1) - known[0]) : 0;
}

/** Describes how much of each log a peer or sink retains: "14 MiB of the orders log (98%)". */
function heldBy(trees, consumer) {
  const held = trees.filter((tree) => tree.log.pinned_by?.consumer === consumer && tree.log.pinned_by.bytes >= SOME);
  if (!held.length) return { words: '', isMuch: false };
  const parts = held.slice(0, 3).map((tree) => {
    const share = Math.min(100, Math.round((100 * tree.log.pinned_by.bytes) / Math.max(tree.log.retained_bytes, 1)));
    return `${bytes(tree.log.pinned_by.bytes)} of the ${tree.name} log (${share}%)`;
  });
  const more = held.length > 3 ? ` and parts of ${many(held.length - 3, 'other log')}` : '';
  const all = held.reduce((sum, tree) => sum + tree.log.pinned_by.bytes, 0);
  return { words: `Until it catches up, ${parts.join(', ')}${more} cannot be trimmed.`, isMuch: all >= MUCH, all };
}

function ofPeer(status, id, links) {
  const troubled = links.filter((link) => link.state in GRAVE && (link.reason || link.state === 'fell_off'));
  const slow = links.filter((link) => !(link.state in GRAVE) && link.lag.entries && link.lag.seconds >= SLOW_SECONDS);
  if (!troubled.length && slow.length) {
    const { direction, lag } = together(slow);
    return {
      about: `peer ${id}`,
      level: 'warn',
      title: direction === 'send' ? `${id} is ${span(lag.seconds)} behind` : `This site is ${span(lag.seconds)} behind ${id}`,
      why: `${many(lag.entries, 'record')} still to be replicated in ${list(slow.map((link) => link.tree))}.`,
      facts: [heldBy(status.trees, `peer ${id}`).words].filter(Boolean),
      orders: [],
      page: '#/delivery',
    };
  }
  if (!troubled.length) return undefined;
  const { state } = together(troubled);
  const held = heldBy(status.trees, `peer ${id}`);
  const title = {
    refused: `The link with ${id} was refused`,
    fell_off: `${id} needs records that were trimmed from the log`,
    connecting: `${id} ${troubled.some((link) => link.direction === 'send') ? 'is unreachable' : 'is not connected'}${held.isMuch ? ` and is retaining ${bytes(held.all)} of log` : ''}`,
    waiting: `Replication with ${id} is waiting`,
    paused: `Replication with ${id} is paused`,
  }[state];
  // Prefer the reasons of outgoing links. A missing incoming link is usually a consequence of the same problem.
  const own = troubled.filter((link) => link.direction === 'send');
  const reasons = list((own.length ? own : troubled).map((link) => link.reason).filter(Boolean));
  const sends = links.filter((link) => link.direction === 'send');
  const lag = sends.length ? together(sends).lag : { entries: 0, seconds: 0 };
  const waits = waiting(lag);
  // The node refuses to retire or seal a site with which it has a working link.
  const isUnreachable = state === 'connecting' && links.every((link) => link.state in GRAVE);
  return {
    about: `peer ${id}`,
    level: state === 'paused' ? 'quiet' : state === 'waiting' || state === 'fell_off' ? 'warn' : 'bad',
    title,
    why: withTimes(reasons),
    facts: [`Trees: ${list(troubled.map((link) => link.tree))}.`, waits, held.words].filter(Boolean),
    orders: state === 'paused' ? [resumePeer(id)] : isUnreachable ? [restartPeer(id), retirePeer(id), sealPeer(id)] : [restartPeer(id)],
    page: '#/delivery',
  };
}

const failedAttempts = ({ failures, next_try_ms: next }) =>
  (failures ? `${many(failures, 'failed attempt')}.${next ? ` Next retry at ${moment(next)}.` : ''}` : '');

function ofSink(status, sink) {
  const { entries, seconds } = sink.lag;
  const fails = ['backing_off', 'stalled', 'halted'].includes(sink.state)
    || (['starting', 'standby', 'taking_over'].includes(sink.state) && sink.reason)
    || (sink.state === 'running' && (sink.failures > 0 || sink.unresponsive));
  const isSlow = !fails && sink.state !== 'paused' && entries > 0
    && seconds >= (sink.reason ? SLOW_WITH_REASON_SECONDS : SLOW_SECONDS);
  if (!fails && !isSlow && sink.state !== 'paused') return undefined;
  const title = {
    halted: `Sink ${sink.name} has halted`,
    paused: `Sink ${sink.name} is paused`,
    standby: `Sink ${sink.name} is waiting for its owner ${sink.owner}`,
    taking_over: `The takeover of sink ${sink.name} is waiting`,
  }[sink.state] ?? (isSlow ? `Sink ${sink.name} is ${span(seconds)} behind` : `Sink ${sink.name} is not delivering`);
  const waits = waiting(sink.lag);
  return {
    about: `sink ${sink.name}`,
    level: fails ? 'bad' : isSlow ? 'warn' : 'quiet',
    title,
    why: sink.reason ?? '',
    facts: [waits, failedAttempts(sink), heldBy(status.trees.filter(({ name }) => name === sink.tree), `sink ${sink.name}`).words].filter(Boolean),
    orders: [({ paused: resumeSink, standby: takeOverSink }[sink.state] ?? restartSink)(sink)],
    page: '#/delivery',
  };
}

/** The action that gets a source going, if there is one for its state. */
export const remedyOf = (source) => ({ paused: resumeSource, halted: resumeSource, standby: takeOverSource }[source.state]?.(source));

function ofSource(source) {
  const isPaused = source.state === 'paused';
  if (!source.problem && !isPaused) return undefined;
  const title = {
    halted: `Source ${source.name} has halted`,
    paused: `Source ${source.name} is paused`,
    standby: `Source ${source.name} is waiting for its owner ${source.owner}`,
    taking_over: `The takeover of source ${source.name} is waiting`,
    backing_off: `Source ${source.name} is not reading`,
  }[source.state] ?? `Source ${source.name} is held up`;
  const hasDiverged = Boolean(source.divergence) && source.problem === source.divergence;
  return {
    about: `source ${source.tree} ${source.name}`,
    level: !source.problem ? 'quiet' : isPaused ? 'warn' : 'bad',
    title: hasDiverged ? `Tree ${source.tree} differs from what source ${source.name} reads` : title,
    why: source.problem ?? '',
    facts: [`Tree: ${source.tree}.`, failedAttempts(source)].filter(Boolean),
    orders: hasDiverged ? [] : [remedyOf(source)].filter(Boolean),
    page: '#/delivery',
  };
}

/** Describes the items that wait for a worker, or returns '' if there are none. */
export function withoutWorker({ now: { pending_items: items }, last_worker: worker, worker_left_ms: left }) {
  if (!items) return '';
  const last = worker ? `The last worker, ${worker}, left at ${moment(left)}.` : 'It has never had a worker.';
  return `${many(items, 'item')} pending without a worker. ${last}`;
}

/** How long a consumer may be without a worker before that is listed, in milliseconds. Workers pause between claims. */
const WORKER_RETURNS_WITHIN = 60_000;

function ofConsumer(consumer) {
  const { state, reason, error, stream, failures, retry_at_ms: next } = consumer.now;
  if (withoutWorker(consumer) && Date.now() - (consumer.worker_left_ms ?? 0) > WORKER_RETURNS_WITHIN) {
    return {
      about: `consumer ${consumer.tree} ${consumer.id}`,
      level: 'warn',
      title: `Consumer ${consumer.id} has no worker`,
      why: withoutWorker(consumer),
      facts: [],
      orders: [],
      page: '#/delivery',
    };
  }
  if (state !== 'paused' && state !== 'backing_off') return undefined;
  return {
    about: `consumer ${consumer.tree} ${consumer.id}`,
    level: 'warn',
    title: state === 'paused' ? `Consumer ${consumer.id} is paused` : `Consumer ${consumer.id} is failing ${consumer.webhook ? 'to call its webhook' : `on an item in ${stream}`}`,
    why: reason || error || '',
    facts: failures ? [`${many(failures, 'failed attempt')}. Next retry at ${moment(Number(next))}.`] : [],
    orders: state === 'paused' ? [resumeConsumer(consumer), skipItem(consumer)] : [],
    page: '#/delivery',
  };
}

/** The number of dead letters in a tree, from all origins. */
export const deadLettersOf = (tree) => Object.values(tree.dead_letters ?? {}).reduce((all, number) => all + number, 0);

function letters(status) {
  const found = [];
  // An origin need not have a link: a relay may bring its writes, or it may have been removed.
  for (const id of new Set(status.trees.flatMap((tree) => Object.keys(tree.dead_letters ?? {})))) {
    const trees = status.trees.filter((tree) => Object.hasOwn(tree.dead_letters ?? {}, id));
    const number = trees.reduce((all, tree) => all + tree.dead_letters[id], 0);
    found.push({
      about: `letters of ${id}`,
      level: 'warn',
      title: `${many(number, 'record')} from ${id} could not be applied`,
      why: `Dead letters in ${list(trees.map((tree) => tree.name))}. The log cannot be trimmed past them until you replay or drop them.`,
      facts: [],
      orders: [],
      page: '#/delivery',
    });
  }
  for (const sink of status.sinks.filter((sink) => sink.dead_letters)) {
    found.push({
      about: `letters for ${sink.name}`,
      level: 'warn',
      title: `The destination of ${sink.name} rejected ${many(sink.dead_letters, 'record')} from ${sink.tree}`,
      why: 'Rejected records are stored as dead letters. The sink continues with later records.',
      facts: [],
      orders: [],
      page: '#/delivery',
    });
  }
  return found;
}

/** Says when a lagging reader loses its position in a log: "in 3 h". */
export function fallOffTime(log, { in_seconds: seconds }) {
  if (!seconds) return log.collector_off ? 'at the next manual collection' : 'at the next collection';
  return log.collector_off ? `at the first manual collection after ${span(seconds)}` : `in ${span(seconds)}`;
}

/** Warns about the readers that `wal_retention` will cut off within a day. */
const ofRetention = ({ name, log }) => (log.falls_off ?? []).filter((reader) => reader.in_seconds < DAY).map((reader) => ({
  about: `position of ${reader.consumer} in ${name}`,
  level: 'warn',
  title: `${reader.consumer} will fall off the ${name} log ${fallOffTime(log, reader)}`,
  why: 'Records older than wal_retention are trimmed even if they have not been read. It then has to start over from a snapshot.',
  facts: [`It is ${bytes(reader.bytes)} behind.`],
  orders: [],
  page: `#/trees/${encodeURIComponent(name)}`,
}));

function ofDisk(status, history, named) {
  const found = status.trees.flatMap(ofRetention);
  for (const tree of status.trees) {
    const pinned = tree.log.pinned_by;
    if (!pinned || pinned.bytes < MUCH || pinned.bytes * 2 < tree.log.retained_bytes || named.has(pinned.consumer)) continue;
    found.push({
      about: `log of ${tree.name}`,
      level: 'warn',
      title: `${pinned.consumer} is retaining ${bytes(pinned.bytes)} of the ${tree.name} log`,
      why: 'This part of the log cannot be trimmed until it has been read.',
      facts: [],
      orders: [collect(tree.name)],
      page: '#/disk',
    });
  }
  const left = history?.full_in_seconds;
  if (left !== undefined && left !== null && left < 3 * DAY) {
    const largest = status.trees.toSorted((a, b) => b.log.physical_bytes - a.log.physical_bytes)[0];
    const holder = largest?.log.pinned_by?.consumer;
    found.push({
      about: 'disk',
      level: left < DAY ? 'bad' : 'warn',
      title: `The disk will be full in ${span(left)} at the current rate`,
      why: `${bytes(history.free_bytes)} free. The logs grew by ${bytes(growth(history))} in the last hour.`,
      facts: largest ? [`Tree ${largest.name} has the largest log: ${bytes(largest.log.physical_bytes)}${holder ? `, retained by ${holder}` : ''}.`] : [],
      orders: [],
      page: '#/disk',
    });
  }
  return found;
}

/** How long after its start an owner may be without a standby, in seconds. Nodes rarely start at the same moment. */
const STANDBY_EXPECTED_AFTER = 60;

/**
 * Returns the problems of a site's nodes. The node words each of them as a health reason, except for a missing standby,
 * because a single node is a valid setup.
 */
function ofNodes({ node, uptime_seconds: uptime, health }) {
  if (!node) return [];
  const level = health.state === 'failing' ? 'bad' : 'warn';
  const found = node.problems.map((problem, at) => ({
    about: `node problem ${at}`,
    level,
    title: 'The nodes of this site need attention',
    why: problem,
    facts: [`Store: ${node.store} (${node.location}).`],
    orders: [],
    page: undefined,
  }));
  if (node.role === 'owner' && !node.standbys.length && uptime >= STANDBY_EXPECTED_AFTER) {
    found.push({
      about: 'standbys',
      level: 'quiet',
      title: `Node ${node.name} has no standby`,
      why: 'The data is safe in the store, but if this node stops, the site is down until a node starts.',
      facts: ['Start a second node with the same settings, and with its own site.node and site.url.'],
      orders: [],
      page: undefined,
    });
  }
  return found;
}

/** The kinds of problems that the entry of a sink repeats. */
const SINK_KINDS = ['sink_failing', 'sink_halted', 'sink_stalled', 'sink_waiting'];

/**
 * Returns the node's problems that have a more detailed entry, each as its possible kinds and the parts of its subject.
 * `links` are those that `ofPeer` has judged.
 */
function detailed(status, links, consumers) {
  const sinks = status.sinks.filter((sink) => sink.state === 'paused' || ofSink(status, sink)?.level === 'bad');
  const stuck = links.filter((link) => link.state === 'refused' || (link.state in GRAVE && link.reason && link.lag.entries));
  // While a tree receives a seed, its link is waiting too, but does not say which writes are held back.
  const isSeeding = (tree) => status.problems.some(({ kind, subject }) => kind === 'reseeding' && subject.tree === tree);
  const heldBack = stuck.filter(({ state, direction, tree }) => state === 'waiting' && direction === 'receive' && !isSeeding(tree));
  return [
    [['dead_letters', 'sink_dead_letters', 'source_stalled', 'source_halted', 'source_diverged'], {}],
    // A sink with a reason of its own may be waiting for something else than the response of its destination.
    ...sinks.map(({ tree, name, reason }) => [reason ? SINK_KINDS : [...SINK_KINDS, 'sink_unresponsive'], { tree, sink: name }]),
    ...stuck.map(({ tree, id, direction }) => [['link_refused', 'link_stalled'], { tree, peer: id, direction }]),
    ...heldBack.map(({ tree, id }) => [['writes_held_back'], { tree, origin: id }]),
    ...consumers.filter(({ now }) => now.state === 'paused').map(({ tree, id }) => [['consumer_paused'], { tree, consumer: id }]),
  ];
}

/** Lists the node's health problems, except those that already have a more detailed entry. */
function ofHealth(status, links, consumers) {
  const { health, problems = [] } = status;
  const level = health.state === 'failing' ? 'bad' : 'warn';
  const entry = (text, facts) => ({ about: text, level, title: withTimes(text), why: '', facts, orders: [], page: undefined });
  // A program that serves the API for a site of its own may describe its problems only as text.
  if (!problems.length) return health.reasons.map((reason) => entry(reason, []));
  const above = detailed(status, links, consumers);
  const isAbove = ({ kind, subject }) => (subject.node && status.node)
    || above.some(([kinds, parts]) => kinds.includes(kind) && Object.entries(parts).every(([part, name]) => subject[part] === name));
  return problems.filter((problem) => problem.severity !== 'notice' && !isAbove(problem))
    .map(({ description, advice, since_ms: since }) => entry(advice ? `${description}; ${advice}` : description, [`Since ${moment(since)}.`]));
}

/** Returns everything that needs attention, most severe first. */
export function causes(status, history, consumers = []) {
  const judged = status.peers.filter((link) => !awaitsMailbox(link));
  const found = [...byPeer(judged)].map(([id, links]) => ofPeer(status, id, links));
  found.push(...status.sinks.map((sink) => ofSink(status, sink)), ...letters(status), ...consumers.map(ofConsumer), ...ofNodes(status));
  found.push(...(status.sources ?? []).map(ofSource));
  const known = found.filter(Boolean);
  known.push(...ofDisk(status, history, new Set(known.map((cause) => cause.about))));
  known.push(...ofHealth(status, judged, consumers));
  // The node withholds its reasons from a token that is limited to some trees.
  if (status.health.state !== 'ok' && !status.health.reasons.length) {
    const level = status.health.state === 'failing' ? 'bad' : 'warn';
    const why = 'Sign in with a token for all trees to see the reasons.';
    known.push({ about: 'health', level, title: `The node is ${status.health.state}`, why, facts: [], orders: [], page: undefined });
  }
  const order = ['bad', 'warn', 'quiet'];
  return known.sort((a, b) => order.indexOf(a.level) - order.indexOf(b.level));
}
