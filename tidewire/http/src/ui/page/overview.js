// The Overview page: current problems, the map, recent lag, the trees and the nodes.

import { causes, remoteLinks } from './causes.js';
import { chart } from './chart.js';
import { orderButton } from './dialog.js';
import { badge, el, part, table } from './dom.js';
import { mapPart } from './map.js';
import { nodesPart } from './nodes.js';
import { levelOf, wordOf } from './topology.js';
import { count, many, moment, span, visible, withTimes } from './words.js';
import { largest, treeTable } from './trees.js';

/** The maximum number of links and sinks with charts. Those with the highest lag are shown. */
const CHARTED = 12;
/** The maximum number of notices that are listed. */
const NOTICES = 10;
/** More problems than this would push the map off the first screen, so they then follow it. */
const CAUSES_ABOVE_MAP = 2;
/** The maximum number of trees on this page. Those with the largest logs are shown. */
const TREES = 20;
/** The maximum number of links between other sites on this page. Those that do not work are shown first. */
const REMOTE_LINKS = 12;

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
  const found = causes(status, history, consumers);
  const top = [causesPart(found, status, again), mapPart(status)];
  return [
    found.length > CAUSES_ABOVE_MAP ? top.toReversed() : top,
    noticesPart(status.problems ?? []),
    history && lagPart(status, history),
    part('trees', 'Trees', treeTable(status, history, rates, largest(status.trees, TREES)),
      status.trees.length > TREES && el('p', null, el('a', { href: '#/trees' }, `All ${count(status.trees.length)} trees`))),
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

/**
 * Lists the risks and hints that leave health ok. Returns nothing if there are none.
 * @param {{severity: string, blocks_readiness: boolean, description: string, advice?: string}[]} problems
 */
function noticesPart(problems) {
  const notices = problems.filter((problem) => problem.severity === 'notice' && !problem.blocks_readiness);
  return notices.length > 0 && part('notices', `Notices: ${notices.length}`,
    notices.slice(0, NOTICES).map(({ description, advice }) => el('p', null, visible(advice ? `${description}; ${advice}` : description))),
    notices.length > NOTICES && el('p', null, el('code', null, 'tidewire status --full'), ' lists all.'));
}

/** Charts for the links and sinks that have lagged recently. Returns nothing if none has. */
function lagPart(status, history) {
  const links = history.links.filter(({ peer }) => status.peers.some(({ id }) => id === peer))
    .map((lines) => ({ ...lines, label: `${lines.direction === 'send' ? 'To' : 'From'} ${lines.peer}` }));
  const sinks = history.sinks.filter((lines) => status.sinks.some(({ name, tree }) => name === lines.name && tree === lines.tree))
    .map((lines) => ({ ...lines, label: `Sink ${lines.name} of ${lines.tree}` }));
  const peak = (lines) => Math.max(0, ...lines.lag_seconds);
  const lagging = [...links, ...sinks].filter((lines) => peak(lines) >= 0.5).sort((a, b) => peak(b) - peak(a));
  return lagging.length > 0 && part('lag', 'Recent lag',
    el('div', { class: 'grid' }, lagging.slice(0, CHARTED).map((lines) => el('div', { 'data-key': lines.label },
      el('h3', null, lines.label),
      el('div', { class: 'charts' },
        chart('Lag (time)', history.times_ms, lines.lag_seconds, span),
        chart('Lag (records)', history.times_ms, lines.lag_entries, count))))),
    lagging.length > CHARTED && el('p', { class: 'quiet' }, `${count(lagging.length - CHARTED)} more had less lag.`));
}
