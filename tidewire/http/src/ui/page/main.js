// The dashboard's entry point: routes between pages, polls the node's status, and draws the header and footer.

import { askForToken } from './dialog.js';
import { badge, el, prose, resetFields, show } from './dom.js';
import * as disk from './disk.js';
import { MOST_PRESSING } from './edges.js';
import * as overview from './overview.js';
import { problemGroups } from './problems.js';
import * as readers from './readers.js';
import * as records from './records.js';
import { askJson, forgetToken, hasToken, noteRole } from './server.js';
import * as trees from './trees.js';
import { many, moment, sentence, span } from './words.js';

/** The polling interval while the tab is visible, and the timeout of a poll, in milliseconds. */
const EVERY = 2_000;
const PATIENCE = 5_000;
/** The delay of a poll after a change within a page, in milliseconds, so that typing a search sends few requests. */
const TYPING_PAUSE = 150;
/** The number of status samples over which the write rate is averaged, and their maximum age in milliseconds. */
const RATED = 4;
const RATED_AGE = RATED * (EVERY + PATIENCE);

const PAGES = { '': overview, trees, records, delivery: readers, disk };
/** Other URL fragments that lead to a page, so that bookmarks keep working. */
const ALIASES = new Map([['readers', 'delivery']]);

const place = (id) => document.getElementById(id);
/**
 * `answered` is the query for edge sites that `status` answers. `trouble` is set while the status is known to be old, with a
 * `label` for the header, a `message` for the banner, and the `remedy` that follows it.
 */
const data = { status: undefined, answered: undefined, history: undefined, rates: new Map(), at: 0, trouble: undefined };
const samples = [];
let page = { name: undefined };
let timer;
/** Cancels the poll that is in flight, if there is one. */
let inFlight;
/** The query for edge sites of the latest poll. */
let requested;
let askedHistory = 0;

const redraw = () => draw();
const again = () => poll();

/**
 * Returns the edge sites that the current page needs.
 * @returns {import('./edges.js').EdgeQuery}
 */
const edgeQuery = () => PAGES[page.name].edgeQuery?.({ ...page, ...data }) ?? MOST_PRESSING;

/** @param {import('./edges.js').EdgeQuery} query */
const statusPath = ({ limit, offset, search }) =>
  `/v1/status?${new URLSearchParams({ recent: true, edges: limit, ...(offset > 0 && { edge_offset: offset }), ...(search && { edge_search: search }) })}`;

/**
 * Returns whether a query gets what the current page needs. Every query does if the node does not page its status.
 * @param {import('./edges.js').EdgeQuery} query
 */
const suitsPage = (query) => (data.status && !data.status.edge_summary) || statusPath(query) === statusPath(edgeQuery());

const isHistoryOld = () => !data.history || Date.now() - askedHistory >= data.history.every_seconds * 1000;
const isHistoryDue = () => PAGES[page.name].showsHistory && isHistoryOld();

function route() {
  const [path, query = ''] = location.hash.replace(/^#\/?/, '').split('?');
  const [name, ...args] = path.split('/').map((text) => {
    try {
      return decodeURIComponent(text);
    } catch {
      return text;
    }
  });
  const known = Object.hasOwn(PAGES, name) ? name : ALIASES.get(name) ?? '';
  const isOther = page.name !== known;
  if (isOther) PAGES[page.name]?.leave?.();
  page = { name: known, args, query: new URLSearchParams(query) };
  if (data.status) PAGES[known].enter?.({ ...page, ...data, redraw });
  draw();
  resetFields(place('view'));
  if (isOther && document.activeElement?.closest('nav, main')) place('view').focus({ preventScroll: true });
  if (isOther) scrollTo(0, 0);
  if (isOther) PAGES[known].arrive?.(page);
  if (requested && (!suitsPage(requested) || isHistoryDue())) restartPolling(isOther ? 0 : TYPING_PAUSE);
}

/**
 * Drops the poll in flight, whose answer would be for the previous view, and polls after a delay.
 * @param {number} delay In milliseconds.
 */
function restartPolling(delay) {
  inFlight?.abort();
  inFlight = undefined;
  clearTimeout(timer);
  timer = setTimeout(poll, delay);
}

function draw() {
  try {
    drawFrame();
    if (data.status) drawPage();
  } catch (error) {
    // The previous figures would otherwise stay on screen as if they were current.
    reportError(error);
    show(place('state'));
    show(place('view'), el('p', { role: 'alert' }, `The dashboard cannot show this page (${error.message}). If the node has been upgraded, reload the page.`));
  }
}

function drawPage() {
  const view = { ...page, ...data, isCurrent: suitsPage(data.answered), redraw, again };
  show(place('view'), el('h1', { class: 'out-of-sight' }, PAGES[page.name].title), PAGES[page.name].draw(view));
}

function drawFrame() {
  const { status, trouble } = data;
  show(place('nav'), Object.entries(PAGES).map(([name, { title }]) =>
    el('a', { href: `#/${name}`, 'aria-current': name === page.name ? 'page' : undefined }, title)));
  place('stale').hidden = !trouble;
  if (trouble) {
    const since = status ? ` The data below is from ${moment(data.at)}.` : '';
    show(place('stale'), prose(`${trouble.message}${since} `), trouble.remedy?.());
  }
  if (!status) return;
  const found = problemGroups(status).alarms;
  document.title = `${found.length ? `(${found.length}) ` : ''}${status.cluster} \u00b7 Tidewire`;
  place('site').textContent = status.cluster;
  show(place('role'), hasToken() && status.role && `Role: ${status.role}`);
  show(place('state'), trouble ? badge('bad', trouble.label)
    : status.health.state === 'failing' ? badge('bad', 'Not accepting writes')
      : found.length ? badge('warn', `Needs attention: ${found.length}`)
        : overview.isReady(status) ? overview.cutOffBadge(status) ?? badge('good', 'Healthy') : badge('busy', 'Not ready'));
  show(place('foot'), `Tidewire ${status.version}, up for ${span(status.uptime_seconds)}. `,
    status.listen?.redis && `Redis clients connect to ${status.listen.redis} (${many(status.listen.redis_connections ?? 0, 'open connection')}). `,
    hasToken() && el('button', { type: 'button', onclick: () => { forgetToken(); location.reload(); } }, 'Sign out'));
}

/** Removes the retired sites from a status. Their writes stay in the trees, but there is nothing left to watch. */
function withoutRetired(status) {
  const retired = (status.retirements ?? []).filter(({ stage }) => stage !== 'announced').map(({ id }) => id);
  for (const id of retired.filter((site) => site !== status.cluster)) {
    status.members = status.members.filter((member) => member.id !== id);
    for (const tree of status.trees) {
      delete tree.frontier[id];
      delete tree.stable?.[id];
    }
  }
  return status;
}

function rate(status) {
  samples.push({ at: Date.now(), boot: status.boot, next: new Map(status.trees.map((tree) => [tree.name, Number(tree.log.next)])) });
  const last = samples.at(-1);
  while (samples.length > RATED || samples[0].boot !== last.boot || last.at - samples[0].at > RATED_AGE) samples.shift();
  data.rates = new Map([...last.next].flatMap(([tree, next]) => {
    // The tree of an edge site is only in the samples whose page contained that site.
    const first = samples.find((sample) => sample.next.has(tree));
    const seconds = (last.at - first.at) / 1000;
    return seconds < 0.5 ? [] : [[tree, Math.max(0, next - first.next.get(tree)) / seconds]];
  }));
}

/** Asks for a token. Polling stops until there is a new one, so the banner stays if the dialog is dismissed. */
function signOut(error) {
  const signIn = () => askForToken(hasToken() ? error.message : 'Tokens are stored in the files named by listen.token_file and [[tokens]] in the node\u2019s configuration.', poll);
  data.trouble = { label: 'Signed out', message: 'You are not signed in.', remedy: () => el('button', { type: 'button', onclick: signIn }, 'Sign in') };
  draw();
  signIn();
}

async function poll() {
  if (inFlight) return;
  const { signal: cancelled } = inFlight = new AbortController();
  const query = requested = edgeQuery();
  clearTimeout(timer);
  const signal = AbortSignal.any([cancelled, AbortSignal.timeout(PATIENCE)]);
  try {
    const isFirst = !data.status;
    const status = withoutRetired(await askJson(statusPath(query), { signal }));
    if (isHistoryOld()) {
      data.history = isHistoryDue() ? await askJson('/v1/status/history', { signal }) : undefined;
      askedHistory = Date.now();
    }
    if (cancelled.aborted) return;
    Object.assign(data, { status, answered: query, at: Date.now(), trouble: undefined });
    noteRole(status.role);
    rate(status);
    PAGES[page.name][isFirst ? 'enter' : 'refresh']?.({ ...page, ...data, redraw });
  } catch (error) {
    if (cancelled.aborted) return;
    inFlight = undefined;
    if (error.status === 401) {
      signOut(error);
      return;
    }
    const message = error.status ? `The node returned an error: ${sentence(error.message)}` : 'The node is not responding.';
    data.trouble = { label: 'Not responding', message, remedy: () => `Retrying every ${span(EVERY / 1000)}.` };
  }
  inFlight = undefined;
  draw();
  if (!document.hidden) timer = setTimeout(poll, EVERY);
}

addEventListener('hashchange', route);
document.addEventListener('visibilitychange', () => {
  clearTimeout(timer);
  if (page.name === 'records') records.hidden(document.hidden);
  if (document.hidden) return;
  if (data.status && Date.now() - data.at > EVERY + PATIENCE) data.trouble ??= { label: 'Updating', message: 'The page was not updated while it was hidden.' };
  drawFrame();
  poll();
});
document.querySelector('.skip').addEventListener('click', (event) => {
  event.preventDefault();
  place('view').focus();
});
route();
poll();
