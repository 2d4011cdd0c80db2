// The trace of a key on the Records page: its last write, and which sites, sinks and readers have it.

import { copied } from './dialog.js';
import { badge, el, part, prose, table } from './dom.js';
import { command } from './orders.js';
import { linkState } from './overview.js';
import { askJson, failureOf, ofTree } from './server.js';
import { bytes, escaped, exactMoment, fromBase64, millisOf, moment, visible } from './words.js';

const NONE = '\u2014';

const KEY_STATES = {
  live: ['good', 'has a value', ''],
  expired: ['warn', 'expired', ''],
  deleted: ['warn', 'deleted', ''],
  range_deleted: ['warn', 'range deleted', 'The key is in a deleted range.'],
  unknown: ['quiet', 'unknown', 'No write of this key has been applied on this site, or its tombstone has been removed.'],
  not_held: ['quiet', 'not held', 'The key is outside this site\u2019s interest. Trace it on a site that holds it.'],
};
const SITE_STATES = {
  has: ['good', 'has it'], lacks: ['warn', 'lacks it'], not_held: ['quiet', 'does not hold the key'],
  unknown: ['warn', 'has not reported'], sealed: ['quiet', 'sealed'],
};
const DELIVERY_STATES = {
  passed: ['good', 'passed'], pending: ['busy', 'pending'], left_out: ['quiet', 'left out by key_prefixes or streams'],
  set_aside: ['bad', 'dead letter'], unknown: ['quiet', 'unknown'],
};

/** The trace that is shown: its tree, its key as text or base64, and the node's answer or error. */
let shown;

export function closeTrace() {
  shown = undefined;
}

/** Fetches the trace of a key and moves the focus to it. */
export async function openTrace(tree, { key, key_base64: base64 }, redraw) {
  const asked = shown = { tree, key: key ?? undefined, base64, message: 'Tracing\u2026' };
  redraw();
  document.getElementById('trace')?.focus();
  await refresh(asked, redraw);
}

async function refresh(asked, redraw) {
  const query = new URLSearchParams(asked.key === undefined ? { key_base64: asked.base64 } : { key: asked.key });
  try {
    const trace = await askJson(`${ofTree(asked.tree, 'trace')}?${query}`);
    Object.assign(asked, { trace, message: `As of ${moment(Date.now())}` });
  } catch (error) {
    Object.assign(asked, { trace: undefined, message: failureOf(error) });
  }
  redraw();
}

export function tracePart(redraw) {
  if (!shown) return undefined;
  const { tree, key, base64, trace, message } = shown;
  return part('trace', ['Trace of ', el('span', { class: 'key' }, key === undefined ? escaped(fromBase64(base64)) : visible(key))],
    el('p', { id: 'trace', tabindex: '-1', role: 'status', class: 'outcome' }, prose(message)),
    trace && [lastWrite(trace), siteTable(trace), deliveryTable(trace), waitingTable(trace)],
    el('div', { class: 'buttons' },
      el('button', { type: 'button', onclick: () => refresh(shown, redraw) }, 'Refresh'),
      el('button', { type: 'button', onclick: () => { closeTrace(); redraw(); } }, 'Close')),
    key !== undefined && copied(command(['trace', tree, key])));
}

const stateBadge = (states, state) => badge(...(states[state] ?? ['quiet', String(state)]));

function lastWrite({ state, write }) {
  const facts = write && [
    ['Written', `${exactMoment(write.hlc_ms)} on ${write.origin}`],
    ['Version', el('code', null, write.version)],
    ['Record ID', write.dot ? el('code', null, write.dot)
      : write.seeded ? 'none, the write came with a seed or a replayed dead letter' : 'none, the record has been trimmed from the log'],
    write.op === 'set' && ['Size', bytes(write.value_bytes)],
    write.deadline_ms && ['Expiry', moment(Number(write.deadline_ms))],
  ];
  return [el('p', null, stateBadge(KEY_STATES, state), ' ', KEY_STATES[state]?.[2]),
    facts && el('dl', null, facts.filter(Boolean).map(([name, value]) => el('div', null, el('dt', null, name), el('dd', null, value))))];
}

function siteTable({ site: own, sites }) {
  const rows = sites.map(({ site, state, links }) => [
    site === own ? `${site} (this site)` : site,
    stateBadge(SITE_STATES, state),
    links.length ? links.map((link) => el('div', null, `From ${link.from}: `, linkState(link))) : NONE,
  ]);
  return rows.length > 0 && table('Sites, according to their last reports', ['Site', 'State', 'Link'], rows, sites.map(({ site }) => site));
}

function deliveryTable({ sinks, readers, consumers = [] }) {
  const all = [...sinks.map((sink) => ({ ...sink, kind: 'sink' })), ...readers.map((reader) => ({ ...reader, kind: 'reader' })),
    ...consumers.map((consumer) => ({ ...consumer, kind: 'consumer' }))];
  const rows = all.map(({ kind, name, state, reason, owner }) => [
    `${kind} ${name}`,
    stateBadge(DELIVERY_STATES, state),
    prose([owner && `${owner} delivers, and this site is a standby`, reason].filter(Boolean).join('; ') || NONE),
  ]);
  return rows.length > 0 && table(consumers.length ? 'Sinks, named readers and consumers' : 'Sinks and named readers on this site', ['Name', 'State', 'Details'], rows, rows.map(([name]) => name));
}

function waitingTable({ waiting, waiting_complete: isComplete }) {
  const rows = waiting.map(({ op, version, since_ms: since, dead_letter: dot, reason }) => [
    el('span', { title: `Version ${version}` }, `${exactMoment(millisOf(version))} on ${version.split('@')[1]}`),
    op.replace('_', ' '),
    moment(since),
    [dot && [el('a', { href: '#/delivery' }, `Dead letter ${dot}`), ': '], prose(reason)],
  ]);
  return [rows.length > 0 && table('Newer writes that have arrived but are not applied', ['Written', 'Operation', 'Waiting since', 'Reason'], rows),
    !isComplete && el('p', null, 'More writes of this key may be waiting.')];
}
