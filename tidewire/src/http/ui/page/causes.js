// What is wrong, by name: from the status and the last hour to a list that begins with the worst. Pure.

import {
  collect, restartPeer, restartSink, resumeConsumer, resumePeer, resumeSink, sealPeer, skipItem,
} from './orders.js';
import { bytes, many, moment, span } from './words.js';

/** From here on it matters that somebody holds a log, and is worth a word. */
const MUCH = 16 * 1024 * 1024;
const SOME = 1024 * 1024;
/** A reader that works and is this far behind does not keep up. */
const SLOW_SECONDS = 30;
/** The reason of a sink whose destination has owed an answer for some seconds: no attempt has failed yet. */
const SILENT = /^no acknowledgement for /;
const DAY = 86_400;

const GRAVE = { refused: 5, fell_off: 4, connecting: 3, waiting: 2, paused: 1 };
const list = (things) => [...new Set(things)].join(', ');

/** The links of each peer, or of one direction. */
export function byPeer(links) {
  const peers = new Map();
  for (const link of links) peers.set(link.id, [...(peers.get(link.id) ?? []), link]);
  return peers;
}

/** Several links as one: the worst state, the longest time, all records. */
export function together(links) {
  const worst = [...links].sort((a, b) => (GRAVE[b.state] ?? (b.state === 'streaming' ? 0.5 : 0)) - (GRAVE[a.state] ?? (a.state === 'streaming' ? 0.5 : 0)))[0];
  const sum = (of) => links.reduce((all, link) => all + link.lag[of], 0);
  return { ...worst, lag: { entries: sum('entries'), bytes: sum('bytes'), seconds: Math.max(...links.map((link) => link.lag.seconds)) } };
}

/** The named readers of a tree, in the form of links and sinks. */
export const namedReaders = (tree) => (tree.readers ?? []).map((reader) =>
  ({ ...reader, kind: 'reader', lag: { entries: reader.held_entries, bytes: reader.held_bytes, seconds: reader.held_seconds } }));

/** Who holds a log, from the one who holds most: each with what it lacks, since when, and why. */
export function holders(status, tree) {
  const held = status.peers.filter((link) => link.tree === tree.name && link.direction === 'send')
    .map((link) => ({ kind: 'peer', name: link.id, lag: link.lag, state: link.state, reason: link.reason }));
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

const waiting = ({ entries, seconds }) =>
  (entries ? `It has yet to get ${many(entries, 'record')}, the oldest for ${span(seconds)}.` : '');

/** By how much the logs here have grown in the last hour. */
export function growth(history) {
  const known = (history?.all_trees?.log_bytes ?? []).filter((point) => point !== null);
  return known.length ? Math.max(0, known.at(-1) - known[0]) : 0;
}

/** The logs that a consumer holds, and how much of each: "14 MiB of the log of orders (98 %)". */
function heldBy(status, consumer) {
  const held = status.trees.filter((tree) => tree.log.pinned_by?.consumer === consumer && tree.log.pinned_by.bytes >= SOME);
  if (!held.length) return { words: '', isMuch: false };
  const parts = held.slice(0, 3).map((tree) => {
    const share = Math.min(100, Math.round((100 * tree.log.pinned_by.bytes) / Math.max(tree.log.retained_bytes, 1)));
    return `${bytes(tree.log.pinned_by.bytes)} of the log of ${tree.name} (${share} %)`;
  });
  const more = held.length > 3 ? ` and of ${many(held.length - 3, 'other log')}` : '';
  const all = held.reduce((sum, tree) => sum + tree.log.pinned_by.bytes, 0);
  return { words: `It holds ${parts.join(', ')}${more}: nothing of that can be removed before.`, isMuch: all >= MUCH, all };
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
      why: `${many(lag.entries, 'record')} of ${list(slow.map((link) => link.tree))} are on their way.`,
      facts: [heldBy(status, `peer ${id}`).words].filter(Boolean),
      orders: [],
      page: '#/readers',
    };
  }
  if (!troubled.length) return undefined;
  const { state } = together(troubled);
  const held = heldBy(status, `peer ${id}`);
  const title = {
    refused: `The link with ${id} is refused`,
    fell_off: `${id} needs more than the log holds`,
    connecting: `${id} ${troubled.some((link) => link.direction === 'send') ? 'cannot be reached' : 'does not connect'}${held.isMuch ? `, and holds ${bytes(held.all)} of the log` : ''}`,
    waiting: `The link with ${id} waits`,
    paused: `The links with ${id} are paused`,
  }[state];
  // That the other side has no link here follows from the rest.
  const own = troubled.filter((link) => link.direction === 'send');
  const reasons = list((own.length ? own : troubled).map((link) => link.reason).filter(Boolean));
  const sends = links.filter((link) => link.direction === 'send');
  const behind = sends.length ? together(sends).lag : { entries: 0, seconds: 0 };
  const waits = waiting(behind);
  return {
    about: `peer ${id}`,
    level: state === 'paused' ? 'quiet' : state === 'waiting' || state === 'fell_off' ? 'warn' : 'bad',
    title,
    why: reasons,
    facts: [`Trees: ${list(troubled.map((link) => link.tree))}.`, waits, held.words].filter(Boolean),
    orders: state === 'paused' ? [resumePeer(id)] : held.isMuch && state === 'connecting' ? [restartPeer(id), sealPeer(id)] : [restartPeer(id)],
    page: '#/readers',
  };
}

function ofSink(status, sink) {
  const { entries, seconds } = sink.lag;
  const fails = ['backing_off', 'stalled', 'halted'].includes(sink.state)
    || (sink.state === 'starting' && sink.reason) || (sink.state === 'running' && (sink.failures > 0 || SILENT.test(sink.reason ?? '')));
  const isSlow = !fails && sink.state !== 'paused' && entries > 0 && seconds >= SLOW_SECONDS;
  if (!fails && !isSlow && sink.state !== 'paused') return undefined;
  const title = {
    halted: `The sink ${sink.name} has stopped`,
    paused: `The sink ${sink.name} is paused`,
  }[sink.state] ?? (isSlow ? `The sink ${sink.name} is ${span(seconds)} behind` : `The sink ${sink.name} does not deliver`);
  const waits = waiting(sink.lag);
  const next = sink.next_try_ms ? ` The next one begins at ${moment(sink.next_try_ms)}.` : '';
  const failures = sink.failures ? `${many(sink.failures, 'attempt')} failed.${next}` : '';
  return {
    about: `sink ${sink.name}`,
    level: fails ? 'bad' : isSlow ? 'warn' : 'quiet',
    title,
    why: sink.reason ?? '',
    facts: [waits, failures, heldBy(status, `sink ${sink.name}`).words].filter(Boolean),
    orders: [sink.state === 'paused' ? resumeSink(sink) : restartSink(sink)],
    page: '#/readers',
  };
}

function ofConsumer(consumer) {
  const { state, reason, error, stream, failures, retry_at_ms: next } = consumer.now;
  if (state !== 'paused' && state !== 'backing_off') return undefined;
  return {
    about: `consumer ${consumer.tree} ${consumer.id}`,
    level: 'warn',
    title: state === 'paused' ? `The consumer ${consumer.id} is paused` : `The consumer ${consumer.id} fails at an item of ${stream}`,
    why: reason || error || '',
    facts: failures ? [`${many(failures, 'attempt')} failed. The next one begins at ${moment(Number(next))}.`] : [],
    orders: state === 'paused' ? [resumeConsumer(consumer), skipItem(consumer)] : [],
    page: '#/readers',
  };
}

function letters(status) {
  const found = [];
  for (const [id, links] of byPeer(status.peers.filter((link) => link.dead_letters))) {
    const number = links.reduce((all, link) => all + link.dead_letters, 0);
    found.push({
      about: `letters of ${id}`,
      level: 'warn',
      title: `${many(number, 'record')} of ${id} cannot be applied here`,
      why: `Set aside in ${list(links.map((link) => link.tree))}. Until they are settled the log is kept from there on.`,
      facts: [],
      orders: [],
      page: '#/readers',
    });
  }
  for (const sink of status.sinks.filter((sink) => sink.dead_letters)) {
    found.push({
      about: `letters for ${sink.name}`,
      level: 'warn',
      title: `The destination of ${sink.name} refused ${many(sink.dead_letters, 'record')} of ${sink.tree}`,
      why: 'They are set aside, and everything behind them is delivered.',
      facts: [],
      orders: [],
      page: '#/readers',
    });
  }
  return found;
}

function ofDisk(status, history, named) {
  const found = [];
  for (const tree of status.trees) {
    const pinned = tree.log.pinned_by;
    if (!pinned || pinned.bytes < MUCH || pinned.bytes * 2 < tree.log.retained_bytes || named.has(pinned.consumer)) continue;
    found.push({
      about: `log of ${tree.name}`,
      level: 'warn',
      title: `${pinned.consumer} holds ${bytes(pinned.bytes)} of the log of ${tree.name}`,
      why: 'The log cannot become shorter before it has read them.',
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
      title: `The disk is full in ${span(left)} if it goes on like this`,
      why: `${bytes(history.free_bytes)} are left. The logs here have grown by ${bytes(growth(history))} in the last hour.`,
      facts: largest ? [`The largest log is that of ${largest.name}: ${bytes(largest.log.physical_bytes)}${holder ? `, held by ${holder}` : ''}.`] : [],
      orders: [],
      page: '#/disk',
    });
  }
  return found;
}

/** Everything that needs attention, the worst first. */
export function causes(status, history, consumers = []) {
  const found = [...byPeer(status.peers)].map(([id, links]) => ofPeer(status, id, links));
  found.push(...status.sinks.map((sink) => ofSink(status, sink)), ...letters(status), ...consumers.map(ofConsumer));
  const known = found.filter(Boolean);
  known.push(...ofDisk(status, history, new Set(known.map((cause) => cause.about))));
  // The server's own reasons, without those that stand above with more.
  const above = [
    ...status.sinks.map((sink) => `sink ${sink.name} (${sink.tree}) is `),
    ...status.peers.filter((link) => link.state === 'refused').map((link) => `peer ${link.id} (${link.tree}): `),
  ];
  for (const reason of status.health.reasons.filter((reason) => !above.some((start) => reason.startsWith(start)))) {
    const level = status.health.state === 'failing' ? 'bad' : 'warn';
    known.push({ about: reason, level, title: reason, why: '', facts: [], orders: [], page: undefined });
  }
  const order = ['bad', 'warn', 'quiet'];
  return known.sort((a, b) => order.indexOf(a.level) - order.indexOf(b.level));
}
