// The peers that dial in, of which a hub may have thousands. The node sorts and searches them, and a status contains one page.

import { orderButtons } from './dialog.js';
import { badge, el, part, table, why } from './dom.js';
import { pausePeer, restartPeer, resumePeer, retirePeer } from './orders.js';
import { backlog, behind, byPeer, edgeNames, sizeOfLag, unlistedEdges, worstLink } from './status.js';
import { edgeStates, isDown, levelOf, wordOf } from './topology.js';
import { count, day, many, moment, span, visible } from './words.js';

/**
 * @typedef {import('./status.js').EdgeSite} EdgeSite
 * @typedef {{ limit: number, offset: number, search: string }} EdgeQuery Selects the edge sites that a status contains.
 * @typedef {{ status: Record<string, any>, answered: EdgeQuery, isCurrent: boolean, query: URLSearchParams, again: () => void }} View
 *   `status` is the answer to `answered`. `isCurrent` is false while the page waits for the answer to another query.
 */

/**
 * The edge sites that a page gets unless it asks for others.
 * @type {EdgeQuery}
 */
export const MOST_PRESSING = { limit: 10, offset: 0, search: '' };

/** The number of edge sites on one page of the list. */
const PAGE_SIZE = 20;
/** The maximum number of problems that are shown for one edge site. */
const PROBLEMS = 3;
/** A certificate that expires within this many seconds is highlighted. The node sorts by the same limit. */
const EXPIRES_SOON = 60 * 86_400;
const SEARCH_FIELD = 'edge-search';
const NONE = '\u2014';

/**
 * Returns the page of the list that a URL fragment selects.
 * @param {URLSearchParams} query
 * @returns {EdgeQuery}
 */
export function listQuery(query) {
  const offset = query.get('offset') ?? '';
  return { limit: PAGE_SIZE, offset: /^\d{1,9}$/.test(offset) ? Number(offset) : 0, search: (query.get('search') ?? '').trim() };
}

/**
 * Returns a query whose answer contains a tree, which may be the own tree of an edge site. Every status contains the shared
 * trees, and a search for the name of one would only hide its links to the edge sites.
 * @param {string | undefined} tree
 * @param {Record<string, any> | undefined} status The latest status.
 * @returns {EdgeQuery}
 */
export function treeQuery(tree, status) {
  // A retired edge site is in no list, and a status contains its tree only after a search for it.
  const isOwn = status && (edgeNames(status).has(tree) || status.retirements?.some(({ id }) => id === tree));
  const isShared = !isOwn && status?.trees.some(({ name }) => name === tree);
  return tree && !isShared ? { ...MOST_PRESSING, search: tree } : MOST_PRESSING;
}

/**
 * Returns a status without the links and the settings of edge sites.
 * @param {Record<string, any>} status
 */
export function withoutEdgeSites(status) {
  const names = edgeNames(status);
  const isOther = ({ id }) => !names.has(id);
  return { ...status, peers: status.peers.filter(isOther), members: status.members?.filter(isOther) };
}

/**
 * Says how many edge sites are missing from a list of trees. Returns nothing if the list is complete.
 * @param {Record<string, any>} status
 */
export function unlistedTrees(status) {
  const number = unlistedEdges(status);
  // On the page that has the list, following the link would clear the search.
  const focusInPlace = (event) => {
    if (focusSearch()) event.preventDefault();
  };
  return number > 0 && el('p', { 'data-key': 'unlisted' }, `The trees of ${many(number, 'further edge site')} are not listed. `,
    el('a', { href: '#/delivery?search=', onclick: focusInPlace }, 'Search the edge sites'));
}

/** Moves the focus to the search field. Returns whether the page has one. */
export function focusSearch() {
  const field = document.getElementById(SEARCH_FIELD);
  field?.focus();
  return field !== null;
}

/** @param {EdgeSite} site */
export function edgeOrders({ id, state }) {
  if (state === 'paused' || state === 'sealed') return [resumePeer(id), retirePeer(id)];
  return [pausePeer(id), state === 'overdue' && retirePeer(id), state === 'connected' && restartPeer(id)];
}

/**
 * The state of an edge site. If it is connected, the worst of its links that do not work follows.
 * @param {EdgeSite} site
 * @param {Record<string, any>[]} links
 */
export function edgeState({ state }, links) {
  const down = state === 'connected' ? links.filter((link) => isDown(link)) : [];
  const worst = down.length > 0 && worstLink(down);
  return [badge(levelOf(state), wordOf(state)),
    worst && [' ', badge(levelOf(worst.state), `link ${wordOf(worst.state)}`), why(worst.reason)]];
}

/**
 * What waits to be sent on the links to one site.
 * @param {Record<string, any>[]} links
 */
export function backlogCell(links) {
  const lag = backlog(links);
  return lag.entries ? behind(lag) + sizeOfLag(lag) : 'none';
}

/** @param {EdgeSite} site */
function healthCell({ problems, release, state }) {
  if (!release && !problems.length) return NONE;
  // A report may be outdated while its site is away, and release 0.6 sends none.
  if (!problems.length) return state === 'connected' && release !== '0.6' ? 'ok' : 'unknown';
  return [badge('warn', many(problems.length, 'problem')), problems.slice(0, PROBLEMS).map(({ description }) => why(description))];
}

/** @param {EdgeSite} site */
function certificateCell({ certificate_expires_ms: expires }) {
  if (typeof expires !== 'number') return NONE;
  const left = (expires - Date.now()) / 1000;
  return [el('p', { class: 'name' }, day(expires)), left <= 0 ? badge('bad', 'expired') : left < EXPIRES_SOON && badge('warn', `in ${span(left)}`)];
}

/** @param {EdgeSite} site */
const pendingCell = ({ pending, refusal }) =>
  (refusal ? [el('p', null, pending.join(', ')), badge('bad', 'cannot apply'), why(refusal)] : pending.join(', ') || 'none');

/**
 * Draws the edge sites of a status. An answer to another query is hidden, but keeps its space so that the page does not jump.
 * @param {View} view
 */
function siteTable({ status, isCurrent, again }) {
  const [linksOf, trees] = [byPeer(status.peers), new Set(status.trees.map(({ name }) => name))];
  const { edges = [] } = status;
  const rows = edges.map((site) => [
    trees.has(site.id) ? el('a', { href: `#/trees/${encodeURIComponent(site.id)}` }, site.id) : site.id,
    edgeState(site, linksOf.get(site.id) ?? []),
    site.last_contact_ms ? moment(site.last_contact_ms) : 'unknown',
    backlogCell(linksOf.get(site.id) ?? []),
    site.release ? visible(site.release) : NONE,
    healthCell(site),
    certificateCell(site),
    pendingCell(site),
    orderButtons(edgeOrders(site), again),
  ]);
  const heads = ['Site', 'State', 'Last contact', 'Unsent', 'Release', 'Health', 'Certificate expires', 'Pending changes', 'Actions'];
  return rows.length > 0 && el('div', { class: isCurrent ? 'rows' : 'rows outdated' },
    table('The most pressing come first', heads, rows, edges.map(({ id }) => id)));
}

/**
 * Counts all edge sites: "2 overdue, 17 away, 181 connected; 3 with problems".
 * @param {import('./status.js').EdgeSummary} summary
 */
const summaryLine = (summary) => el('p', null, [
  edgeStates(summary).map((state) => `${count(summary.states[state])} ${wordOf(state)}`).join(', '),
  summary.with_problems > 0 && `${count(summary.with_problems)} with problems`,
  summary.pending > 0 && `${count(summary.pending)} with pending changes`,
].filter(Boolean).join('; '));

/**
 * Draws the summary and the most pressing edge sites, or nothing if there are none.
 * @param {View} view
 */
export function edgeOverview(view) {
  const { edge_summary: summary } = view.status;
  return summary && part('edges', 'Edge sites', summaryLine(summary), siteTable(view),
    el('p', null, el('a', { href: '#/delivery?search=' }, `All ${count(summary.total)}`)));
}

/**
 * @param {string} search
 * @param {number} offset
 */
function listAddress(search, offset) {
  const query = new URLSearchParams({ ...(search && { search }), ...(offset > 0 && { offset }) }).toString();
  return `#/delivery${query && `?${query}`}`;
}

/**
 * Says which part of the list is shown: "21 to 40 of 1,000".
 * @param {View} view
 */
function position({ status: { edges = [], edge_summary: { matching } }, answered: { offset, search }, isCurrent }) {
  if (!isCurrent) return 'Loading\u2026';
  if (!matching) return `No edge site has \u201c${visible(search)}\u201d in its name.`;
  if (!edges.length) return `The list ends at ${count(matching)}.`;
  return `${count(offset + 1)} to ${count(offset + edges.length)} of ${count(matching)}`;
}

/**
 * Draws one page of the edge sites with the search, or nothing if there are none.
 * @param {View} view
 */
export function edgeList(view) {
  const { status: { edge_summary: summary }, answered, query } = view;
  if (!summary) return undefined;
  const [typed, { offset, search }] = [query.get('search') ?? '', listQuery(query)];
  const matching = answered.search === search ? summary.matching : 0;
  const lastOffset = Math.floor((matching - 1) / PAGE_SIZE) * PAGE_SIZE;
  // A button with `disabled` would lose the focus at the end of the list.
  const turn = (name, isPossible, to) => el('button', {
    type: 'button', 'aria-disabled': !isPossible && 'true', onclick: () => isPossible && location.assign(listAddress(typed, to)),
  }, name);
  return part('edges', 'Edge sites', summaryLine(summary),
    el('form', { class: 'search', role: 'search', onsubmit: (event) => event.preventDefault() },
      el('p', { class: 'wide' }, el('label', { for: SEARCH_FIELD }, 'Search by name'),
        el('input', {
          id: SEARCH_FIELD, type: 'search', value: typed, autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false',
          oninput: ({ target }) => location.replace(listAddress(target.value, 0)),
        })),
      el('p', { class: 'buttons' },
        turn('Previous', offset > 0, Math.min(offset - PAGE_SIZE, lastOffset)),
        turn('Next', offset + PAGE_SIZE < matching, offset + PAGE_SIZE))),
    el('p', { role: 'status' }, position(view)),
    siteTable(view));
}
