// Shows the problems and notices that the node reports. The node finds their causes and words their advice.

import { orderButton } from './dialog.js';
import { el, part, prose, why } from './dom.js';
import {
  acceptProblem, collect, restartPeer, restartSink, resumeConsumer, resumePeer, resumeSink, resumeSource, retirePeer, sealPeer,
  skipItem, takeOverSink, takeOverSource,
} from './orders.js';
import { wordOf } from './topology.js';
import { count, many, moment, visible } from './words.js';

/**
 * @typedef {{ kind: string, id?: string, cause?: string, subject: Record<string, string>, severity: string,
 *   blocks_readiness?: boolean, since_ms?: number, description: string, advice?: string, actions?: string[] }} Problem
 * @typedef {{ key: string, level: string, title: string, problems: Problem[] }} ProblemGroup
 */

/** The maximum number of cards in a list, and of further problems on a card. */
const LISTED = 10;
const LEVELS = { failing: 'bad', degraded: 'warn', notice: 'quiet' };

/**
 * Returns the node's problems. A program that serves the API for a site of its own may describe them only as text, and a
 * token that is limited to some trees sees only the state.
 * @returns {Problem[]}
 */
function reported({ health: { state, reasons }, problems = [] }) {
  if (problems.length || state === 'ok') return problems;
  const texts = reasons.length ? reasons : ['Sign in with a token for all trees to see the reasons.'];
  return texts.map((description) => ({ kind: `the node is ${state}`, subject: {}, severity: state, description }));
}

/** Names what a problem is about, apart from its tree. */
const nameOf = ({ subject }) => subject.sink ?? subject.source ?? subject.consumer ?? subject.node ?? subject.peer ?? subject.origin ?? subject.component;

/** @param {Problem[]} problems */
function titleOf(problems) {
  const trees = [...new Set(problems.map(({ subject }) => subject.tree).filter(Boolean))];
  const about = [nameOf(problems[0]), trees.length > 1 ? many(trees.length, 'tree') : trees[0]].filter(Boolean).join(', ');
  const kind = wordOf(problems[0].kind);
  return `${kind[0].toUpperCase()}${kind.slice(1)}${about && `: ${about}`}`;
}

/**
 * Groups the problems by cause and subject, so that a lost site gets one card however many trees it has.
 * The most severe come first.
 * @returns {{ alarms: ProblemGroup[], notices: ProblemGroup[] }}
 */
export function problemGroups(status) {
  const byKey = new Map();
  for (const problem of reported(status)) {
    const key = [problem.severity, problem.cause ?? problem.kind, nameOf(problem)].join(' ');
    byKey.set(key, [...(byKey.get(key) ?? []), problem]);
  }
  const groups = [...byKey].map(([key, problems]) => ({ key, problems, level: LEVELS[problems[0].severity] ?? 'warn', title: titleOf(problems) }));
  const at = (wanted) => groups.filter(({ level }) => level === wanted);
  return { alarms: [...at('bad'), ...at('warn')], notices: at('quiet') };
}

/**
 * Returns the actions of a problem that the dashboard can run. A command with further options does something else, and gets no button.
 * @param {Problem} problem
 */
export function ordersOf({ id, actions = [], subject: { tree, peer, origin, sink, source, consumer } }) {
  const known = [
    [restartPeer, resumePeer, retirePeer, sealPeer].map((order) => order(peer ?? origin)),
    [restartSink, resumeSink, takeOverSink].map((order) => order({ tree, name: sink })),
    [resumeSource, takeOverSource].map((order) => order({ tree, name: source })),
    [resumeConsumer, skipItem].map((order) => order({ tree, id: consumer })),
    collect(tree),
    acceptProblem(id),
  ].flat();
  const isNamed = (words) => actions.includes(`tidewire ${words.join(' ')}`);
  return known.filter(({ words }) => words.every(Boolean) && (isNamed(words) || isNamed(words.slice(0, 3))));
}

/** @param {Problem} problem */
const occurrence = (problem, again) => el('div', { class: 'problem', 'data-key': problem.id },
  why(problem.description),
  problem.advice && el('p', null, el('strong', null, 'What to do: '), prose(problem.advice)),
  el('div', { class: 'buttons' }, ordersOf(problem).map((order) => orderButton(order, again)),
    problem.since_ms > 0 && el('small', { class: 'quiet' }, `Since ${moment(problem.since_ms)}`, problem.id && `, ID ${problem.id}`)));

const leftOut = (all) => all.length > LISTED && el('p', null, el('code', null, 'tidewire problems'), ` lists ${count(all.length - LISTED)} more.`);

/** @param {ProblemGroup} group */
function card({ key, level, title, problems: [first, ...others] }, again) {
  return el('li', { class: `card ${level}`, 'data-key': key },
    el('h3', null, visible(title)),
    occurrence(first, again),
    others.length > 0 && el('details', null, el('summary', null, `${count(others.length)} more like this`),
      others.slice(0, LISTED).map((problem) => occurrence(problem, again)), leftOut(others)),
    first.cause && el('p', { class: 'quiet' }, 'Explanation: ', el('code', null, `tidewire problems explain ${visible(first.cause)}`)));
}

/**
 * Returns a part with a card for each group, or nothing if there are none.
 * @param {string} name
 * @param {string} title
 * @param {ProblemGroup[]} groups
 * @param {() => void} again Polls the status after an action.
 */
export const problemsPart = (name, title, groups, again) => groups.length > 0 && part(name, `${title}: ${groups.length}`,
  el('ul', { class: 'cards' }, groups.slice(0, LISTED).map((group) => card(group, again))), leftOut(groups));
