// What fills the disk: the logs, who holds them since when, and when there is no room left.

import { growth, holders } from './causes.js';
import { chart } from './chart.js';
import { orderButton } from './dialog.js';
import { el, part, table } from './dom.js';
import { collect, restartPeer, sealPeer } from './orders.js';
import { stateOf } from './overview.js';
import { bytes, many, moment, span } from './words.js';

/** Logs that are shown, the largest ones. */
const LOGS = 20;

export const title = 'Disk';

export function draw({ status, history, again }) {
  return [room(status, history), status.trees.toSorted((a, b) => b.log.physical_bytes - a.log.physical_bytes).slice(0, LOGS).map((tree) => log(status, tree, again)),
    status.trees.length > LOGS && el('p', null, 'These are the largest logs.')];
}

function forecast(history) {
  if (!history || history.free_bytes === null) return 'not known';
  if (!history.predicts) return 'too early to say';
  const left = history.full_in_seconds;
  return left === null ? 'not at the present rate' : `in ${span(left)}, at the rate of the last hour`;
}

function room(status, history) {
  const logs = status.trees.reduce((all, tree) => all + tree.log.physical_bytes, 0);
  const snapshots = status.trees.reduce((all, tree) => all + (tree.snapshot?.bytes ?? 0), 0);
  const facts = [
    ['Logs', bytes(logs)],
    ['Grown in the last hour', bytes(growth(history))],
    ['Newest snapshots', bytes(snapshots)],
    ['Free', history?.free_bytes === null || !history ? 'not known' : bytes(history.free_bytes)],
    ['Full', forecast(history)],
  ];
  return part('room', 'Room',
    el('dl', { class: 'figures' }, facts.map(([name, value]) => el('div', null, el('dt', null, name), el('dd', null, value)))),
    history?.all_trees && chart('Size of all logs', history.times_ms, history.all_trees.log_bytes, bytes));
}

function log(status, tree, again) {
  const { log: { first, next, retained_bytes: retained, physical_bytes: physical } } = tree;
  const held = holders(status, tree);
  const rows = held.map((holder) => [
    [holder.kind, holder.name].join(' ').trim(),
    `${bytes(holder.bytes)} (${Math.min(100, Math.round((100 * holder.bytes) / Math.max(retained, 1)))} %)`,
    holder.lag.seconds ? `${moment(Date.now() - holder.lag.seconds * 1000)}, ${span(holder.lag.seconds)} ago` : '\u2014',
    holder.state ? stateOf(holder) : '\u2014',
    holder.kind === 'peer' && holder.state === 'connecting'
      ? el('div', { class: 'buttons' }, orderButton(restartPeer(holder.name), again), orderButton(sealPeer(holder.name), again))
      : '\u2014',
  ]);
  return part(`log-${tree.name}`, `Log of ${tree.name}`,
    el('p', null, `${bytes(physical)} on disk, ${many(Number(next) - Number(first), 'record')}, from position ${first} to ${next}.`),
    held.length
      ? table('Readers that still need a part of it', ['Held by', 'Holds', 'Since', 'State', 'Orders'], rows, held.map((holder) => `${holder.kind} ${holder.name}`))
      : el('p', null, 'No peer, sink or reader holds it: it keeps what the next start needs.'),
    el('div', { class: 'buttons' }, orderButton(collect(tree.name), again)));
}
