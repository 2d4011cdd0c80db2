// Elements, and bringing a part of the page up to date without losing focus, selection or typed text.

import { visible, withTimes } from './words.js';

const SVG = 'http://www.w3.org/2000/svg';
const HANDLERS = ['onclick', 'onchange', 'oninput', 'onsubmit'];

function fill(element, properties, children) {
  for (const [name, value] of Object.entries(properties ?? {})) {
    if (value === undefined || value === null || value === false) continue;
    if (HANDLERS.includes(name)) element[name] = value;
    else element.setAttribute(name, value === true ? '' : value);
  }
  element.append(...children.flat(Infinity).filter((child) => child !== undefined && child !== null && child !== false));
  return element;
}

/** An element. Texts among the children stay texts. */
export const el = (tag, properties, ...children) => fill(document.createElement(tag), properties, children);

export const svg = (tag, properties, ...children) => fill(document.createElementNS(SVG, tag), properties, children);

/** Makes the children of an element equal to others. An element keeps its place by its `data-key`. */
export function show(target, ...children) {
  patchChildren(target, fill(document.createElement('div'), null, children));
}

const isSame = (a, b) => a.nodeType === b.nodeType && a.nodeName === b.nodeName
  && a.dataset?.key === b.dataset?.key;

function patchChildren(target, fresh) {
  const unused = [...target.childNodes];
  const children = [...fresh.childNodes].map((next) => {
    const index = unused.findIndex((old) => isSame(old, next));
    if (index < 0) return next;
    const [old] = unused.splice(index, 1);
    patch(old, next);
    return old;
  });
  for (const gone of unused) gone.remove();
  let at = target.firstChild;
  for (const child of children) {
    // An element loses the focus when it is moved. The ones before it make way instead, and are inserted again in their turn.
    if (child !== at && child.contains(document.activeElement)) {
      while (at !== child) {
        at = at.nextSibling;
        at.previousSibling.remove();
      }
    }
    if (child === at) at = at.nextSibling;
    else target.insertBefore(child, at);
  }
}

function patch(old, next) {
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== next.data) old.data = next.data;
    return;
  }
  // What the reader has opened stays open.
  const kept = old.nodeName === 'DETAILS' ? ['open'] : [];
  for (const { name, value } of [...next.attributes]) {
    if (!kept.includes(name) && old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  for (const { name } of [...old.attributes]) {
    if (!kept.includes(name) && !next.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const name of HANDLERS) old[name] = next[name];
  // Once the user has picked an option, the browser ignores the attribute `selected`.
  const picked = next.nodeName === 'SELECT' ? next.value : undefined;
  patchChildren(old, next);
  if (picked !== undefined && old.value !== picked) old.value = picked;
}

/** Discards what was typed into the fields of a part of the page, in favor of the values that they were drawn with. */
export function resetFields(target) {
  for (const field of target.querySelectorAll('input[value]')) {
    if (field.value !== field.defaultValue) field.value = field.defaultValue;
  }
}

/** A message from the node, with its clock values as times and the parts in backticks as code. */
export const prose = (message) => visible(withTimes(message)).split(/`([^`]+)`/).map((text, at) => (at % 2 ? el('code', null, text) : text));

/** A paragraph with the node's explanation of a state, or nothing if it gave none. */
export const why = (message) => (message ? el('p', { class: 'why' }, prose(message)) : null);

/** A table that becomes a list of cards where there is no room. A cell is a text, a node or a list of them. */
export function table(caption, heads, rows, keys) {
  const cell = (content, at) => el(at ? 'td' : 'th', at
    ? { role: 'cell', 'data-head': heads[at] }
    : { role: 'rowheader', scope: 'row' }, content);
  return el('table', { role: 'table' },
    el('caption', null, caption),
    el('thead', { role: 'rowgroup' }, el('tr', { role: 'row' },
      heads.map((head) => el('th', { role: 'columnheader', scope: 'col' }, head)))),
    el('tbody', { role: 'rowgroup' }, rows.map((row, at) =>
      el('tr', { role: 'row', 'data-key': keys?.[at] }, row.map(cell)))));
}

/** A part of a page with its heading. */
export const part = (name, title, ...children) =>
  el('section', { 'data-key': name, class: `part ${name}`, 'aria-labelledby': `h-${name}` },
    el('h2', { id: `h-${name}` }, title), children);

/** Prominent figures, each given as a name, a value and an optional note. */
export const figures = (all) => el('dl', { class: 'figures' }, all.filter(Boolean).map(([name, value, note]) =>
  el('div', { 'data-key': name }, el('dt', null, name), el('dd', null, value, note && el('small', { class: 'quiet' }, note)))));

/** A state as a word on its colour: good, busy, warn, bad or quiet. */
export const badge = (level, text) => el('span', { class: `badge ${level}` }, text);
