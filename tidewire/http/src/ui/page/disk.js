// The Disk page: the size of each log, what retains it, and an estimate of when the disk will be full.

import { edgeNames, growth, holders, sharedTrees, unlistedEdges } from './status.js';
import { chart } from './chart.js';
import { orderButtons } from './dialog.js';
import { el, figures, part, table } from './dom.js';
import { edgeOrders, edgeState, treeQuery, unlistedTrees } from './edges.js';
import { collect } from './orders.js';
import { peerActions, stateOf } from './overview.js';
import { isDown, shownState } from './topology.js';
import { bytes, many, span } from './words.js';

/** The maximum number of logs on this page. The largest are shown. */
const LOGS = 20;

export const title = 'Disk';
export const showsHistory = true;
export const edgeQuery = ({ args, status }) => treeQuery(args[0], status);

export function draw({ status, history, again, args, isCurrent }) {
  const chosen = status.trees.find(({ name }) => name === args[0]);
  if (chosen) return [room(status, history), el('p', null, el('a', { href: '#/disk' }, 'All logs')), log(status, chosen, again)];
  if (args[0] && !isCurrent) return [room(status, history), el('p', { role: 'status' }, 'Loading\u2026')];
  return [room(status, history), unlistedTrees(status),
    status.trees.toSorted((a, b) => b.log.physical_bytes - a.log.physical_bytes).slice(0, LOGS).map((tree) => log(status, tree, again)),
    status.trees.length > LOGS && el('p', null, `Only the ${LOGS} largest logs are shown.`)];
}

function forecast(history) {
  if (!history || history.free_bytes === null) return 'unknown';
  if (!history.predicts) return 'not enough data yet';
  const left = history.full_in_seconds;
  return left === null ? 'not at the current rate' : `in ${span(left)}, based on the last hour`;
}

function room(status, history) {
  const logs = status.trees.reduce((all, tree) => all + tree.log.physical_bytes, status.edge_summary?.log_bytes ?? 0);
  // The summary has no figure for snapshots, and a sum over one page of edge sites would mean nothing.
  const isPaged = unlistedEdges(status) > 0;
  const snapshots = (isPaged ? sharedTrees(status) : status.trees).reduce((all, tree) => all + (tree.snapshot?.bytes ?? 0), 0);
  const facts = [
    ['Total log size', bytes(logs)],
    ['Log growth in the last hour', bytes(growth(history))],
    ['Latest snapshots', bytes(snapshots), isPaged && 'of the shared trees'],
    ['Free space', history?.free_bytes === null || !history ? 'unknown' : bytes(history.free_bytes)],
    ['Disk full (estimate)', forecast(history)],
  ];
  return part('room', 'Disk usage',
    figures(facts),
    history?.all_trees && chart('Total log size', history.times_ms, history.all_trees.log_bytes, bytes));
}

/** The state of a peer, sink or reader that retains a log, and the actions for it. A peer gets the same as on the Overview page. */
function stateAndActions(status, holder, again) {
  const isPeer = holder.kind === 'peer';
  const edge = isPeer && status.edges?.find(({ id }) => id === holder.name);
  if (edge) return [edgeState(edge, [holder]), orderButtons(edgeOrders(edge), again)];
  return [
    holder.state ? stateOf({ state: shownState(holder, status.problems), reason: holder.reason }) : '\u2014',
    isPeer && isDown(holder, status.problems) ? peerActions(status, holder, again) : '\u2014',
  ];
}

function log(status, tree, again) {
  const { log: { first, next, retained_bytes: retained, physical_bytes: physical } } = tree;
  const held = holders(status, tree);
  const rows = held.map((holder) => [
    [holder.kind, holder.name].join(' ').trim(),
    `${bytes(holder.bytes)} (${Math.min(100, Math.round((100 * holder.bytes) / Math.max(retained, 1)))}%)`,
    holder.lag.seconds ? `${span(holder.lag.seconds)} ago` : '\u2014',
    ...stateAndActions(status, holder, again),
  ]);
  return part(`log-${tree.name}`, `Log of ${tree.name}`,
    el('p', null, `${bytes(physical)} on disk, ${many(Number(next) - Number(first), 'record')} (log positions ${first} to ${next}).`),
    held.length
      ? table('Peers, sinks and readers that still need part of this log', ['Retained by', 'Size', 'Since', 'State', 'Actions'], rows, held.map((holder) => `${holder.kind} ${holder.name}`))
      : el('p', null, 'No peer, sink or reader is retaining this log. It keeps the records that are needed at the next startup.'),
    held.length > 0 && unlistedEdges(status) > 0 && !edgeNames(status).has(tree.name)
      && el('p', { class: 'quiet' }, 'Edge sites that are not listed may need this log too.'),
    orderButtons([collect(tree.name)], again));
}
