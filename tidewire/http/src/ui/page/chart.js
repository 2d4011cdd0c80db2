// Draws up to an hour of one time series as a small chart with labeled axes.

import { el, svg } from './dom.js';
import { moment, span } from './words.js';

const WIDTH = 360;
const HEIGHT = 48;

/**
 * `name` says what is plotted, including the unit if `format` does not add one. `points` correspond to the last entries
 * of `times`. The vertical axis runs from zero to the highest point. Screen readers get a summary in place of the axes.
 */
export function chart(name, times, points, format) {
  const known = (points ?? []).filter((point) => point !== null);
  if (known.length < 2) return el('p', { class: 'chart none' }, `${name}: collecting data\u2026`);
  const shown = times.slice(-points.length);
  const begin = shown[0];
  const length = Math.max(shown.at(-1) - begin, 1);
  const peak = Math.max(...known);
  // A peak that is displayed as zero is drawn as zero.
  const top = format(peak) === format(0) ? 0 : peak;
  const x = (at) => (((shown[at] - begin) / length) * WIDTH).toFixed(1);
  const y = (point) => (HEIGHT - 2 - (top ? (point / top) * (HEIGHT - 5) : 0)).toFixed(1);
  let line = '';
  let area = '';
  let from;
  points.forEach((point, at) => {
    if (point === null) return;
    const begins = at === 0 || points[at - 1] === null;
    if (begins) from = x(at);
    line += `${begins ? 'M' : 'L'}${x(at)} ${y(point)}`;
    area += begins ? `M${x(at)} ${HEIGHT}L${x(at)} ${y(point)}` : `L${x(at)} ${y(point)}`;
    if (at + 1 === points.length || points[at + 1] === null) area += `L${x(at)} ${HEIGHT}L${from} ${HEIGHT}Z`;
  });
  const caption = `${name}, last ${span(length / 1000)}`;
  const summary = `${caption}: peak ${format(top)}, latest ${format(known.at(-1))}`;
  const axis = (kind, ...labels) =>
    el('div', { class: `axis ${kind}`, 'aria-hidden': 'true' }, labels.map((label) => el('span', null, label)));
  return el('figure', { class: 'chart' },
    el('figcaption', { 'aria-hidden': 'true' }, caption),
    axis('values', top ? format(top) : '', format(0)),
    svg('svg', { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': summary },
      svg('path', { class: 'area', d: area }), svg('path', { class: 'line', d: line })),
    axis('times', moment(begin), moment(shown.at(-1))));
}
