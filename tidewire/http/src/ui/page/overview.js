// The Overview page: current problems, the lag of each peer and sink, the trees and the nodes.

import { behind, byPeer, causes, remoteLinks, together } from './causes.js';
import { chart } from './chart.js';
import { orderButton } from './dialog.js';
import { badge, el, part, svg, table } from './dom.js';
import { nodesPart } from './nodes.js';
import { count, many, moment, millisOf, span, visible, withTimes } from './words.js';
import { largest, treeTable } from './trees.js';

/** The maximum number of sinks in the diagram. The Replication and delivery page lists all of them. */
const SINKS = 8;
/** The maximum number of trees on this page. Those with the largest logs are shown. */
const TREES = 20;
/** The maximum number of links between other sites on this page. Those that do not work are shown first. */
const REMOTE_LINKS = 12;
const LEVELS = {
  caught_up: 'good', working: 'good', streaming: 'busy', running: 'busy', connecting: 'bad', refused: 'bad', halted: 'bad', stalled: 'bad',
  backing_off: 'bad', leased: 'busy', waking: 'busy', idle: 'good', waiting: 'warn', fell_off: 'warn', starting: 'quiet', paused: 'quiet', stopped: 'quiet',
  standby: 'good', taking_over: 'warn', snapshot: 'busy',
};

export const levelOf = (state) => LEVELS[state] ?? 'quiet';
export const wordOf = (state) => String(state).replaceAll('_', ' ');
export const directionOf = (direction) => (direction === 'send' ? 'outgoing' : 'incoming');
export const stateOf = ({ state, reason }) =>
  [badge(levelOf(state), wordOf(state)), reason ? el('p', { class: 'why' }, visible(reason)) : null];

/** The state of a link as one of its ends reported it, with its time and reason. */
export const linkState = ({ state, reason, since_ms: since, stale, reported_by: site }) => [
  stale ? badge('quiet', `last known: ${wordOf(state)}`) : badge(levelOf(state), wordOf(state)),
  since ? ` since ${moment(since)}` : null,
  stale ? el('p', { class: 'why' }, `This site is cut off from ${site}, so the state may have changed.`)
    : reason && el('p', { class: 'why' }, visible(withTimes(reason))),
];

/** The links between other sites, at most `most` of them. Returns nothing if there are none. */
export function remoteLinkPart(status, most = Infinity) {
  const all = remoteLinks(status);
  const links = all.slice(0, most);
  const rows = links.map((link) => [
    `${link.from} \u2192 ${link.to}`,
    link.trees.length > 3 ? `${link.trees.slice(0, 3).join(', ')} and ${count(link.trees.length - 3)} more` : link.trees.join(', '),
    linkState(link),
    link.reported_by,
  ]);
  return links.length > 0 && part('remote', 'Links between other sites',
    table('As reported by those sites, with a delay of a few seconds', ['Link', 'Trees', 'State', 'Reported by'], rows, links.map(({ key }) => key)),
    all.length > most && el('p', null, el('a', { href: '#/delivery' }, many(all.length - most, 'more link'))));
}

/** Where a sink writes. The node reports this without credentials, and not every sink has it. */
export const destinationOf = ({ destination }) => (destination ? el('code', { class: 'destination' }, visible(destination)) : null);

export const title = 'Overview';

export function draw({ status, history, consumers, rates, again }) {
  return [
    causesPart(causes(status, history, consumers), status, again),
    el('div', { class: 'beside' }, map(status, history), part('trees', 'Trees', treeTable(status, history, rates, largest(status.trees, TREES)),
      status.trees.length > TREES && el('p', null, el('a', { href: '#/trees' }, `All ${count(status.trees.length)} trees`)))),
    nodesPart(status.node, status.problems ?? [], again),
    remoteLinkPart(status, REMOTE_LINKS),
  ];
}

function causesPart(found, status, again) {
  if (!found.length) {
    return part('causes', 'Health', el('p', { class: 'fine' }, badge('good', 'No problems'),
      ` ${status.cluster} is accepting writes, and its peers and sinks are keeping up.`));
  }
  return part('causes', `Needs attention: ${found.length}`, el('ul', { class: 'cards' }, found.map((cause) =>
    el('li', { class: `card ${cause.level}`, 'data-key': cause.about },
      el('h3', null, visible(cause.title)),
      cause.why && el('p', { class: 'why' }, visible(cause.why)),
      cause.facts.map((fact) => el('p', null, fact)),
      (cause.orders.length || cause.page) && el('div', { class: 'buttons' },
        cause.orders.map((order) => orderButton(order, again)),
        cause.page && el('a', { href: cause.page, 'aria-label': `Details: ${visible(cause.title)}` }, 'Details'))))));
}

function map(status, history) {
  const peers = [...byPeer(status.peers)];
  const ranked = status.sinks.toSorted((a, b) => b.lag.seconds - a.lag.seconds);
  const sinks = status.sinks.filter((sink) => ranked.indexOf(sink) < SINKS);
  const known = new Set([status.cluster, ...peers.map(([id]) => id)]);
  const relayed = new Map();
  for (const tree of status.trees) {
    for (const [origin, hlc] of Object.entries(tree.frontier)) {
      if (!known.has(origin)) relayed.set(origin, Math.max(relayed.get(origin) ?? 0, millisOf(hlc) ?? 0));
    }
  }
  const places = [
    ...peers.map(([id, links]) => place(id, 'peer', ['send', 'receive'].map((way) => {
      const own = links.filter((link) => link.direction === way);
      if (!own.length) return undefined;
      const lines = history?.links.find((line) => line.peer === id && line.direction === way);
      return lane(way, together(own), lines, history);
    }))),
    ...sinks.map((sink) => {
      const lines = history?.sinks.find((line) => line.tree === sink.tree && line.name === sink.name);
      return place(sink.name, `${sink.type} sink for ${sink.tree}`, [lane('send', sink, lines, history)], sink.tree, destinationOf(sink));
    }),
    ...[...relayed].map(([id, ms]) => el('li', { class: 'place', 'data-key': `relayed ${id}` }, node(id, 'site, via a relay'),
      el('p', { class: 'lane quiet' }, ms ? `Other sites relay its writes. All writes up to ${moment(ms)} have arrived.` : 'No writes have arrived from this site yet.'))),
  ];
  const rest = status.sinks.length - sinks.length;
  return part('map', 'Peers and sinks',
    el('div', { class: 'sites' },
      el('div', { class: 'here' }, node(status.cluster, 'this site'),
        el('p', { class: 'quiet' }, `${many(status.trees.length, 'tree')}, ${many(status.trees.reduce((all, tree) => all + tree.entries, 0), 'key')}`)),
      places.length
        ? el('ul', { class: 'places' }, places)
        : el('p', { class: 'quiet' }, 'No peers or sinks are configured.')),
    rest > 0 && el('p', null, el('a', { href: '#/delivery' }, `${many(rest, 'more sink')}`)));
}

const node = (name, kind, detail) => el('div', { class: 'node' }, el('strong', null, name), el('span', null, kind), detail);

const place = (name, kind, lanes, tree = '', detail = null) =>
  el('li', { class: 'place', 'data-key': `${kind} ${tree} ${name}` }, node(name, kind, detail), el('div', { class: 'lanes' }, lanes));

function lane(way, { state, lag }, lines, history) {
  const level = levelOf(state);
  const isQuiet = lines && [...lines.lag_seconds, ...lines.lag_entries].every((point) => !point || point < 0.5);
  const arrow = way === 'send' ? 'M0 5H52M47 1l6 4-6 4' : 'M54 5H2M7 1L1 5l6 4';
  return el('div', { class: `lane ${level}`, 'data-key': way },
    el('p', { class: 'now' },
      svg('svg', { viewBox: '0 0 54 10', class: 'arrow', 'aria-hidden': 'true' }, svg('path', { d: arrow })),
      el('span', { class: 'way' }, directionOf(way)), ' ', badge(level, wordOf(state)), ' ',
      el('span', { class: 'lag' }, lag.entries ? behind(lag)
        : lag.seconds >= 1 ? `last caught up ${span(lag.seconds)} ago`
          : `no lag${isQuiet ? ` in the last ${span(history.every_seconds * lines.lag_seconds.length)}` : ''}`)),
    lines && !isQuiet && el('div', { class: 'charts' },
      chart('Lag (time)', history.times_ms, lines.lag_seconds, span, level),
      chart('Lag (records)', history.times_ms, lines.lag_entries, count, level)));
}
