// The map on the Overview page. Sources, this site and sinks form the top band, and the other sites a U below it.
// Every line stays inside the U, so none crosses a box.

import { badge, el, part, svg } from './dom.js';
import { topology, wordOf, worstFirst } from './topology.js';
import { count, many, visible, withTimes } from './words.js';

/** Sizes in the units of the drawing, which is scaled to the window. */
const WIDTH = 1120;
const SITE = { width: 212, height: 70 };
const CONNECTOR = { width: 330, height: 70 };
const ROW = 80;
/** The most places of each kind. Those with problems are chosen first, and another page lists all of them. */
const MOST = { sites: 15, sources: 3, sinks: 3 };
/** Up to this many other sites fit in one row. */
const ONE_ROW = 5;
/** A narrower window gets the boxes as a list. */
const WIDE = '(min-width: 900px)';

export function mapPart(status) {
  const all = topology(status);
  const [sites, sources, sinks] = Object.entries(MOST).map(([kind, most]) => {
    const chosen = worstFirst(all[kind]).slice(0, most);
    return all[kind].filter((place) => chosen.includes(place));
  });
  const rest = Object.entries(MOST).filter(([kind, most]) => all[kind].length > most)
    .map(([kind, most]) => many(all[kind].length - most, `more ${kind.slice(0, -1)}`));
  const others = [...sites, ...sources, ...sinks];
  return others.length > 0 && part('map', 'Map',
    matchMedia(WIDE).matches ? drawing({ ...all, sites, sources, sinks }) : el('div', { class: 'nodes-list' }, box(all.here, true), others.map((place) => box(place))),
    rest.length > 0 && el('p', null, el('a', { href: '#/delivery' }, rest.join(', '))));
}

function box({ name, tree, kind, state, label = wordOf(state), level, detail, address, note, reason, problems }, isHere = false) {
  const tooltip = [`${name} (${kind})`, address, detail, note, ...(problems.length ? problems.slice(0, 3) : [reason])].filter(Boolean);
  return el('a', { class: `node ${level}${isHere ? ' here' : ''}`, href: isHere ? '#/trees' : '#/delivery', 'data-key': `${kind} ${name}`, title: visible(withTimes(tooltip.join('\n').replaceAll('`', '')), true) },
    el('p', { class: 'head' }, el('strong', null, name), ' ', el('span', null, kind)),
    el('p', null, badge(level, label), ' ', [problems.length > 0 && many(problems.length, 'problem'), tree ? detail : note].filter(Boolean).join(', ')),
    el('p', null, tree ? address && el('code', { class: 'destination' }, visible(address)) : detail));
}

/** Returns the frame of each site, with the point at which its lines end. */
function siteFrames(sites, top) {
  const rows = sites.length > ONE_ROW ? Math.ceil((sites.length - 3) / 2) : 0;
  const inBottom = sites.length - 2 * rows;
  const step = rows ? WIDTH / ONE_ROW : Math.min(WIDTH / inBottom, 2 * SITE.width);
  return sites.map((place, at) => {
    if (at >= rows && at < rows + inBottom) {
      const [middle, y] = [WIDTH / 2 + (at - rows - (inBottom - 1) / 2) * step, top + (rows ? rows - 0.4 : 0.9) * ROW];
      return { place, ...SITE, x: middle - SITE.width / 2, y, end: [middle, y] };
    }
    const isLeft = at < rows;
    const y = top + (isLeft ? at : sites.length - 1 - at) * ROW;
    return { place, ...SITE, x: isLeft ? 0 : WIDTH - SITE.width, y, end: [isLeft ? SITE.width : WIDTH - SITE.width, y + SITE.height / 2] };
  });
}

function drawing({ here, sites, sources, sinks, pairs }) {
  const band = Math.max(1, sources.length, sinks.length) * ROW;
  const hub = { place: here, ...SITE, x: (WIDTH - SITE.width) / 2, y: band - ROW };
  const column = (places, x, edge, hubEdge) => places.map((place, at) => {
    const y = band - (places.length - at) * ROW;
    return { place, ...CONNECTOR, x, y, end: [edge, y + CONNECTOR.height / 2], start: [hubEdge, hub.y + (SITE.height * (at + 1)) / (places.length + 1)] };
  });
  const ring = siteFrames(sites, band + 10).map((frame, at) =>
    ({ ...frame, start: [hub.x + (SITE.width * (at + 0.5)) / sites.length, hub.y + SITE.height] }));
  const right = WIDTH - CONNECTOR.width;
  const frames = [hub, ...ring, ...column(sources, 0, CONNECTOR.width, hub.x), ...column(sinks, right, right, hub.x + SITE.width)];
  const height = Math.max(...frames.map((frame) => frame.y + frame.height));
  const ends = new Map(ring.map(({ place, end }) => [place.name, end]));
  const drawn = pairs.filter(({ from, to }) => ends.has(from) && ends.has(to));
  const middle = [WIDTH / 2, (band + height - SITE.height) / 2];
  const working = pairs.filter(({ level }) => level === 'good').length;
  return [
    svg('svg', { viewBox: `-4 -4 ${WIDTH + 8} ${height + 8}`, class: 'drawing' },
      svg('g', { 'aria-hidden': 'true' },
        drawn.toReversed().map((pair) => svg('path', { class: `pair ${pair.level}`, 'data-key': pair.key, d: `M${ends.get(pair.from)}Q${middle} ${ends.get(pair.to)}` },
          svg('title', null, `${pair.from} \u2192 ${pair.to}: ${pair.stale ? 'last known: ' : ''}${wordOf(pair.state)}`))),
        frames.filter(({ place }) => place.outgoing || place.incoming).map(wire)),
      frames.map(({ place, x, y, width, height: tall }) => svg('foreignObject', { x, y, width, height: tall }, box(place, place === here)))),
    pairs.length > 0 && el('p', { class: 'quiet legend' }, `Thin lines are links between other sites: ${count(working)} of ${count(pairs.length)} known to work.`),
  ];
}

/** The line between this site and a place, with an arrowhead for each direction and an envelope for a mailbox. */
function wire({ place, start, end }) {
  const angle = (Math.atan2(end[1] - start[1], end[0] - start[0]) * 180) / Math.PI;
  const head = (point, turn) => svg('path', { class: 'tip', d: 'M0 0l-10 -4v8z', transform: `translate(${point}) rotate(${turn})` });
  return svg('g', { class: `wire ${place.level}` },
    svg('path', { class: 'run', d: `M${start}L${end}` }),
    place.outgoing && head(end, angle),
    place.incoming && head(start, angle + 180),
    place.isMailbox && svg('path', { class: 'envelope', d: 'M-11 -8h22v16h-22zl11 9l11 -9', transform: `translate(${(start[0] + end[0]) / 2} ${(start[1] + end[1]) / 2})` }));
}
