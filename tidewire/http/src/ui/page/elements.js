// A merged value on the Records page: the elements of a collection, or each site's total of a counter.

import { copied } from './dialog.js';
import { el, part, prose, table } from './dom.js';
import { command } from './orders.js';
import { askJson, failureOf, ofTree } from './server.js';
import { count, escaped, fromBase64, many, moment, visible } from './words.js';

const PAGE = 50;
/** The number of characters of an element's value that are shown. */
const SHOWN = 640;

/** For each type: its name, what it consists of, the caption of its table, and the columns. */
const TYPES = {
  counter: ['Counter'],
  set: ['Set', 'member', 'Sorted by name', ['Member']],
  map: ['Map', 'field', 'Sorted by name', ['Field', 'Value']],
  sorted_set: ['Sorted set', 'member', 'Lowest score first', ['Member', 'Score']],
  list: ['List', 'item', 'From front to back', ['Position', 'Value']],
  redis_stream: ['Redis stream', 'element', 'The head, and then the entries', ['ID', 'Fields']],
};

export const typeName = (type) => (TYPES[type]?.[0] ?? String(type)).toLowerCase();

/** "3 members", "1 field". */
export const sizeOf = (type, number) => many(number, TYPES[type]?.[1] ?? 'element');

/** The value that is shown: its tree, its key as text or base64, the latest page, and all elements so far. */
let shown;

export function closeElements() {
  shown = undefined;
}

/** Fetches the first elements of a key and moves the focus to them. */
export async function openElements(tree, { key, key_base64: base64 }, redraw) {
  const asked = shown = { tree, key: key ?? undefined, base64, elements: [], message: 'Loading\u2026' };
  redraw();
  document.getElementById('elements')?.focus();
  await load(asked, undefined, redraw);
}

async function load(asked, after, redraw) {
  if (asked.isLoading) return;
  asked.isLoading = true;
  // The key goes into the query, because a browser would resolve a key such as `..` in the path.
  const key = asked.key === undefined ? { key_base64: asked.base64 } : { key: asked.key };
  const query = new URLSearchParams({ ...key, limit: PAGE, ...(after && { after }) });
  try {
    const page = await askJson(`${ofTree(asked.tree, 'elements')}?${query}`);
    Object.assign(asked, { page, elements: [...(after ? asked.elements : []), ...page.elements], message: `As of ${moment(Date.now())}` });
  } catch (error) {
    Object.assign(asked, { page: undefined, message: failureOf(error) });
  }
  asked.isLoading = false;
  redraw();
}

function textOf(text, base64) {
  const whole = text ?? escaped(fromBase64(base64 ?? ''));
  return el('span', { class: 'key' }, visible(whole.slice(0, SHOWN)), whole.length > SHOWN && '\u2026');
}

function contents({ page, elements }) {
  const type = page.redis_stream ? 'redis_stream' : page.type;
  const [name, , caption, heads] = TYPES[type] ?? [type];
  const expiry = page.deadline_ms ? ` Expires ${moment(Number(page.deadline_ms))}.` : '';
  if (!heads) {
    return [el('p', null, `${name} with the value ${page.value}.${expiry}`),
      table('What each site has added since the counter was last set or deleted', ['Site', 'Total'], page.totals.map(({ site, total }) => [site, total]))];
  }
  const rows = elements.map((element, at) => [
    page.type === 'list' ? count(at + 1) : textOf(element.element, element.element_base64),
    element.score ?? textOf(element.value, element.value_base64),
  ].slice(0, heads.length));
  return [el('p', null, `${name} with ${sizeOf(type, page.count)}.${expiry}`), table(caption, heads, rows)];
}

export function elementsPart(redraw) {
  if (!shown) return undefined;
  const asked = shown;
  const button = (name, onclick) => el('button', { type: 'button', onclick }, name);
  return part('elements', ['Value of ', textOf(asked.key, asked.base64)],
    el('p', { id: 'elements', role: 'status', class: 'outcome', tabindex: '-1' }, prose(asked.message)),
    asked.page && contents(asked),
    el('div', { class: 'buttons' },
      asked.page?.next && button('Load more elements', () => load(asked, asked.page.next, redraw)),
      button('Refresh', () => load(asked, undefined, redraw)),
      button('Close', () => { closeElements(); redraw(); })),
    asked.key !== undefined && copied(command(['elements', 'list', asked.tree, asked.key])));
}
