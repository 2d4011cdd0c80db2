// The peers that dial in, of which a hub may have hundreds: a summary, and one row for each that needs a look.

import { orderButton } from './dialog.js';
import { badge, el, part, table } from './dom.js';
import { pausePeer, restartPeer, resumePeer, retirePeer } from './orders.js';
import { behind } from './status.js';
import { edgeSites, edgeSummary, levelOf, wordOf } from './topology.js';
import { bytes, count, many, moment, visible, withTimes } from './words.js';

/** The maximum number of edge sites on the Overview page. */
const LISTED = 10;

/**
 * Returns a status without the links and the settings of edge sites.
 * @param {Record<string, any>} status
 */
export function withoutEdgeSites(status) {
  const names = new Set(edgeSites(status).map(({ name }) => name));
  const isOther = ({ id }) => !names.has(id);
  return { ...status, peers: status.peers.filter(isOther), members: status.members?.filter(isOther) };
}

/** @param {import('./topology.js').EdgeSite} site */
function ordersFor({ name, state }) {
  if (state === 'paused') return [resumePeer(name), retirePeer(name)];
  return [pausePeer(name), state === 'overdue' ? retirePeer(name) : state !== 'away' && restartPeer(name)].filter(Boolean);
}

/**
 * @param {import('./topology.js').EdgeSite[]} sites
 * @param {() => void} again
 */
function siteTable(sites, again) {
  const rows = sites.map((site) => [
    site.name,
    [badge(levelOf(site.state), wordOf(site.state)), site.reason && el('p', { class: 'why' }, visible(withTimes(site.reason)))],
    site.heard ? moment(site.heard) : 'unknown',
    site.lag.entries ? `${behind(site.lag)}, ${bytes(site.lag.bytes)}` : 'none',
    el('div', { class: 'buttons' }, ordersFor(site).map((order) => orderButton(order, again))),
  ]);
  return table('The most pressing come first', ['Site', 'State', 'Last contact', 'Lag', 'Actions'], rows, sites.map(({ name }) => name));
}

/**
 * Draws the edge sites, or nothing if there are none. Unless `isComplete` is set, only the most pressing get a row.
 * @param {Record<string, any>} status
 * @param {() => void} again
 * @param {boolean} [isComplete]
 */
export function edgePart(status, again, isComplete = false) {
  const sites = edgeSites(status);
  const [others, connected] = [sites.filter(({ state }) => state !== 'connected'), sites.filter(({ state }) => state === 'connected')];
  const listed = isComplete ? others : others.slice(0, LISTED);
  const rest = isComplete
    ? connected.length > 0 && el('details', null, el('summary', null, many(connected.length, 'connected site')), siteTable(connected, again))
    : el('p', null, el('a', { href: '#/delivery' }, `All ${count(sites.length)}`));
  return sites.length > 0 && part('edges', 'Edge sites', el('p', null, edgeSummary(sites)), listed.length > 0 && siteTable(listed, again), rest);
}
