// The Records page: scans the keys of a tree by prefix, or follows its changes or its conflicts live.

import { copied } from './dialog.js';
import { badge, el, part, prose, table } from './dom.js';
import { treeQuery, unlistedTrees } from './edges.js';
import { closeElements, elementsPart, openElements, sizeOf, typeName } from './elements.js';
import { command } from './orders.js';
import { ask, failureOf, ofTree } from './server.js';
import { wordOf } from './topology.js';
import { closeTrace, openTrace, tracePart } from './trace.js';
import { affects, bytes, count, dump, escaped, exactMoment, fromBase64, indented, many, millisOf, moment, sentence, visible } from './words.js';

export const title = 'Records';

const PAGE = 50;
/** Changes that stay in the list, and how often it is drawn while they come. */
const KEPT = 200;
const DRAW_EVERY = 150;
/** Characters and bytes of a value that are shown at once. */
const SHOWN = 640;

const FORMS = ['text', 'JSON', 'bytes'];

/**
 * What a search has found. `readAt` is the time of its first page, and `gaps` has the node's reasons why it may lack keys.
 * `mayRecover` is set after a failure that can end by itself.
 */
const noResults = () => ({
  rows: [], next: undefined, said: '', readAt: undefined, gaps: undefined, mayRecover: false,
  isCaughtUp: false, seen: 0, cursor: undefined, hasGap: false, whole: new Set(),
});

/** The state of the page. `mode` is `keys`, `live` or `conflicts`. */
const view = { tree: '', prefix: '', form: 'text', mode: 'keys', ...noResults() };
let following;
/** The number of the latest request for a page. Responses to earlier ones are dropped, so that no key appears twice. */
let lastRequest = 0;
let redraw = () => {};

export const edgeQuery = ({ args, status }) => treeQuery(args[0] ?? view.tree, status);

export function enter({ args, query, status, redraw: draw }) {
  redraw = draw;
  view.tree = args[0] ?? (view.tree || (status?.trees[0]?.name ?? ''));
  view.prefix = query.get('prefix') ?? '';
  restart(['conflicts', 'live'].find((mode) => query.has(mode)) ?? 'keys');
}

/** Repeats a search that failed because the node was away or the tree was not ready. */
export function refresh() {
  if (view.mayRecover) more();
}

export function leave() {
  following?.abort();
  following = undefined;
}

/** Stops following changes while the tab is hidden, and resumes from the cursor when it is visible again. */
export function hidden(isHidden) {
  if (view.mode === 'keys') return;
  leave();
  if (!isHidden) follow();
}

function restart(mode) {
  leave();
  closeTrace();
  closeElements();
  lastRequest += 1;
  Object.assign(view, { mode }, noResults());
  if (!view.tree) return;
  if (mode === 'keys') more();
  else follow();
}

async function more() {
  const { tree, prefix, next } = view;
  const request = lastRequest += 1;
  const query = new URLSearchParams({ limit: PAGE, prefix });
  if (next?.text !== undefined) query.set('after', next.text);
  if (next?.base64 !== undefined) query.set('after_base64', next.base64);
  Object.assign(view, { said: view.said || 'Loading\u2026', mayRecover: false });
  redraw();
  try {
    const answer = await ask(`${ofTree(tree, 'keys')}?${query}`);
    const page = await answer.json();
    if (request !== lastRequest) return;
    view.readAt ??= Date.now();
    view.gaps ??= answer.headers.get('Tidewire-Incomplete');
    view.rows = [...view.rows, ...page.entries];
    view.next = page.next_base64 !== undefined ? { base64: page.next_base64 } : page.next === null ? undefined : { text: page.next };
    view.said = '';
  } catch (error) {
    if (request !== lastRequest) return;
    Object.assign(view, { said: failureOf(error), mayRecover: !error.status || [401, 503].includes(error.status) });
  }
  redraw();
}

async function follow() {
  const { signal } = following = new AbortController();
  let due;
  const drawSoon = () => {
    due ??= setTimeout(() => { due = undefined; if (!signal.aborted) redraw(); }, DRAW_EVERY);
  };
  while (!signal.aborted) {
    try {
      const conflicts = view.mode === 'conflicts';
      const from = view.cursor ? { cursor: view.cursor } : { from: conflicts ? 'beginning' : 'now' };
      const answer = await ask(`${ofTree(view.tree, 'changes')}?${new URLSearchParams({ ...from, resolved: true, conflicts })}`, { signal });
      view.said = '';
      drawSoon();
      const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
      for (let rest = ''; ;) {
        const { done, value } = await reader.read();
        if (done) break;
        const lines = (rest + value).split('\n');
        rest = lines.pop();
        const error = take(lines.filter(Boolean));
        drawSoon();
        // Reconnecting would scan the log again and fail in the same way.
        if (error?.kind === 'too_large') return;
      }
      view.said = `${view.said || 'The node closed the change stream.'} Reconnecting\u2026`;
    } catch (error) {
      if (signal.aborted) return;
      // The log was recreated, so the cursor is invalid.
      if (error.status === 409) Object.assign(view, { cursor: undefined, hasGap: true });
      view.said = `${failureOf(error)} Reconnecting\u2026`;
    }
    drawSoon();
    await new Promise((done) => setTimeout(done, 1000));
  }
}

/** Adds lines of the change stream to the view. Returns the error that ended the stream, if there is one. */
function take(lines) {
  const changes = [];
  let error;
  for (const line of lines) {
    const change = JSON.parse(line);
    error ??= change.error;
    if (change.cursor) view.cursor = change.cursor;
    if (change.resolved) view.isCaughtUp = true;
    if (change.op && affects(change, view.prefix)) changes.push(change);
  }
  view.seen += changes.length;
  view.rows = [...changes.slice(-KEPT).reverse(), ...view.rows].slice(0, KEPT);
  if (error) view.said = sentence(error.message);
  return error;
}

/** Puts the selection in the URL, so that it can be shared. */
function open(tree, prefix, mode) {
  const query = new URLSearchParams({ ...(prefix && { prefix }), ...(mode !== 'keys' && { [mode]: 1 }) }).toString();
  const hash = `#/records/${encodeURIComponent(tree)}${query && `?${query}`}`;
  if (location.hash === hash) restart(mode);
  else location.hash = hash;
}

export function draw({ status }) {
  // The status lacks the tree of an edge site until the search for it has been answered.
  const trees = [...new Set([...status.trees.map(({ name }) => name), view.tree])].filter(Boolean);
  if (!trees.length) return part('records', 'Records', unlistedTrees(status) || el('p', null, 'There are no trees yet.'));
  const field = (name) => document.getElementById(name);
  const go = (mode) => open(field('tree').value, field('prefix').value, mode);
  const toggle = (mode, name) =>
    el('button', { type: 'button', 'aria-pressed': String(view.mode === mode), onclick: () => go(view.mode === mode ? 'keys' : mode) }, name);
  // A key that is deleted or has not arrived has no row, but can be traced too.
  const traceTyped = () => (field('prefix').value ? openTrace(view.tree, { key: field('prefix').value }, redraw) : field('prefix').focus());
  const form = el('form', { class: 'search', role: 'search', onsubmit: (event) => { event.preventDefault(); go('keys'); } },
    el('p', null, el('label', { for: 'tree' }, 'Tree'),
      el('select', { id: 'tree', onchange: () => go(view.mode) }, trees.map((name) => el('option', { 'data-key': name, value: name, selected: name === view.tree }, name)))),
    el('p', { class: 'wide' }, el('label', { for: 'prefix' }, 'Key or prefix'),
      el('input', { id: 'prefix', value: view.prefix, autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false' })),
    el('p', { class: 'buttons' }, el('button', { class: 'yes' }, 'Search'),
      el('button', { type: 'button', onclick: traceTyped }, 'Trace key'), toggle('live', 'Live tail'), toggle('conflicts', 'Conflicts')),
    el('fieldset', null, el('legend', null, 'Show values as'), FORMS.map((name) => el('label', null,
      el('input', { type: 'radio', name: 'form', value: name, checked: view.form === name, onchange: () => { view.form = name; redraw(); } }), name))));
  const [heading, heads, words] = {
    keys: [`Records in ${view.tree}`, ['Key', 'Value', 'Written', 'Origin', 'Expires'], ['scan', view.tree]],
    live: [`Changes to ${view.tree}`, ['Key', 'Change', 'Value', 'Written', 'Origin', 'Expires'], ['watch', view.tree]],
    conflicts: [`Conflicts in ${view.tree}`, ['Key', 'Lost change', 'Lost value', 'Written', 'Origin', 'Lost to'], ['watch', view.tree, '--conflicts']],
  }[view.mode];
  return [tracePart(redraw), elementsPart(redraw), part('records', heading, form, unlistedTrees(status),
    el('p', { role: 'status', class: 'outcome' }, view.said ? prose(view.said) : summary()),
    view.readAt && el('p', { class: 'quiet' }, `As of ${moment(view.readAt)}. Search again to refresh.`),
    view.gaps && el('p', null, badge('warn', 'Incomplete'), ` Other sites may have more keys (${wordOf(view.gaps)}).`),
    view.rows.length > 0 && table(view.mode === 'keys' ? 'Sorted by key' : 'Newest first', [...heads, 'Actions'], view.rows.map(row), view.rows.map(keyOf)),
    view.mode === 'keys' && view.next && el('div', { class: 'buttons' }, el('button', { type: 'button', onclick: more }, 'Load more')),
    copied(command([...words, ...(view.prefix ? ['--prefix', view.prefix] : [])])))];
}

function conflictSummary(shown) {
  if (view.seen) return `${many(view.seen, 'write')} in the log lost to a concurrent write${shown}`;
  if (!view.isCaughtUp) return 'Searching the log\u2026';
  return `The log contains no conflicts${view.prefix ? ` for ${visible(view.prefix)}` : ''}. Writes that have been trimmed from it cannot be shown.`;
}

function summary() {
  if (view.mode !== 'keys') {
    const shown = view.seen > view.rows.length ? `. The newest ${count(view.rows.length)} are shown` : '';
    if (view.mode === 'conflicts') return conflictSummary(shown);
    const gap = view.hasGap ? 'The log was replaced, so some changes may be missing. ' : '';
    return gap + (view.seen ? `${many(view.seen, 'change')} since the live tail started${shown}` : 'Waiting for the next change\u2026');
  }
  if (!view.rows.length) return view.prefix ? `No key starts with ${visible(view.prefix)}.` : 'The tree is empty.';
  return `${view.next ? 'First ' : ''}${many(view.rows.length, 'key')}`;
}

const keyOf = (entry) => [entry.key ?? entry.key_base64, entry.element ?? entry.element_base64 ?? '', entry.cursor ?? '', entry.dot ?? '', entry.winner_key ?? entry.winner_key_base64 ?? ''].join(' ');

function nameOf(text, base64) {
  if (text !== undefined && text !== null) return el('span', { class: 'key' }, visible(text));
  return el('span', { class: 'key' }, base64 ? escaped(fromBase64(base64)) : '');
}

function row(entry) {
  const [, origin] = (entry.version ?? '').split('@');
  const ms = entry.hlc_ms ?? millisOf(entry.version);
  const key = entry.op === 'delete_range'
    ? [nameOf(entry.key, entry.key_base64), ' up to ', nameOf(entry.end_key, entry.end_key_base64)]
    : [nameOf(entry.key, entry.key_base64), elementOf(entry)];
  const deadline = entry.deadline_ms ?? entry.collection_deadline_ms;
  const change = { set: ['busy', 'set'], delete: ['warn', 'deleted'], delete_range: ['warn', 'range deleted'] }[entry.op];
  return [
    key,
    ...(view.mode !== 'keys' ? [change ? badge(...change) : String(entry.op)] : []),
    entry.op && entry.op !== 'set' ? '\u2014' : entry.type ? mergedValue(entry) : value(entry),
    el('span', { class: 'name', title: `Version ${entry.version}` }, exactMoment(Number(ms))),
    el('span', { class: 'name' }, origin ?? ''),
    entry.winner ? winnerOf(entry) : deadline ? moment(Number(deadline)) : 'never',
    [el('button', { type: 'button', onclick: () => openTrace(view.tree, survivorOf(entry) ?? entry, redraw) }, 'Trace'),
      entry.type && [' ', el('button', { type: 'button', onclick: () => openElements(view.tree, entry, redraw) }, entry.type === 'counter' ? 'Totals' : 'Elements')]],
  ];
}

/** The member or field that a change concerns. The ID of a list item is too long to be useful here. */
function elementOf({ type, element, element_base64: base64 }) {
  return type !== 'list' && (element ?? base64) !== undefined && [' \u203a ', nameOf(element, base64)];
}

/** The type of a merged value, followed by the size of a collection, or by the value of a counter or an element. */
function mergedValue(entry) {
  // In a scan, the value of a collection is a summary in JSON.
  const isSummary = view.mode === 'keys' && entry.type !== 'counter';
  const shown = isSummary ? sizeOf(entry.type, JSON.parse(entry.value).count) : entry.type !== 'set' && value(entry);
  return [badge('quiet', typeName(entry.type)), ' ', shown, entry.by !== undefined && `incremented by ${entry.by}`];
}

/** If a range delete lost, the key that survived it. */
const survivorOf = ({ winner_key: key, winner_key_base64: base64 }) => (key ?? base64 ? { key, key_base64: base64 } : undefined);

function winnerOf(entry) {
  const survivor = survivorOf(entry);
  return el('span', { title: `Version ${entry.winner}` }, survivor && [nameOf(survivor.key, survivor.key_base64), ', '],
    `${exactMoment(millisOf(entry.winner))} on ${entry.winner.split('@')[1]}`);
}

function value(entry) {
  const key = keyOf(entry);
  const isText = entry.value !== undefined && entry.value !== null;
  if (view.form !== 'bytes' && isText) {
    // Only the part that is shown is formatted, because this runs for every row at every redraw.
    const most = view.whole.has(key) ? Infinity : SHOWN;
    const pretty = view.form === 'JSON' ? indented(entry.value, most) : undefined;
    const note = view.form === 'JSON' && pretty === undefined && 'not JSON';
    return long(key, visible((pretty ?? entry.value).slice(0, most + 1), true), `${count(entry.value.length)} characters`, note);
  }
  const data = isText ? new TextEncoder().encode(entry.value) : fromBase64(entry.value_base64 ?? '');
  const shown = view.whole.has(key) ? data : data.subarray(0, SHOWN / 4);
  return long(key, dump(shown), bytes(data.length), view.form !== 'bytes' && 'binary', data.length > shown.length);
}

/** Shows the start of a long text, with a button that reveals the rest. */
function long(key, text, size, note, hasMore = false) {
  const isWhole = view.whole.has(key);
  const isLong = hasMore || (!isWhole && view.form !== 'bytes' && text.length > SHOWN);
  const all = () => { view.whole.add(key); redraw(); };
  return [note && badge('quiet', note),
    text === '' ? badge('quiet', 'empty') : el('pre', null, isLong && !hasMore ? text.slice(0, SHOWN) : text),
    isLong && el('button', { type: 'button', onclick: all }, `Show all ${size}`)];
}
