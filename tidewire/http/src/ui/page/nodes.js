// The nodes of a site that is kept in a store: its owner, its standbys, and the state of the store.

import { orderButton } from './dialog.js';
import { badge, el, part, table, why } from './dom.js';
import { handOver } from './orders.js';
import { bytes, count, many, span, visible } from './words.js';

/**
 * @typedef {{ name: string, url?: string, version: string, missing_bytes: number, settings_differ: boolean,
 *   age_seconds: number, problem?: string }} Standby
 * @typedef {{ owner?: { name: string, url?: string }, epoch: number, store: string, location: string,
 *   lease_age_seconds?: number, journal_slots: number, journal_bytes: number, standbys: Standby[],
 *   last_takeover: { name: string, seconds: number }[] }} NodeStatus
 */

/** @param {string | undefined} url */
const address = (url) => (url ? el('code', null, visible(url)) : 'not set');

/** @param {{ description: string } | undefined} problem */
const unfitness = (problem) => problem && [badge('warn', 'unfit'), why(problem.description)];

/** @param {Standby} standby */
function readiness({ problem, settings_differ: differs, missing_bytes: missing }) {
  if (problem) return [badge('bad', 'cannot take over'), why(problem)];
  if (differs) return badge('warn', 'different settings');
  return missing ? [badge('busy', 'downloading'), ` ${bytes(missing)} left`] : badge('good', 'ready');
}

/**
 * Returns the part of the overview that lists the nodes, or nothing for a site on a single machine.
 * @param {NodeStatus | undefined} node
 * @param {{ kind: string, subject: { node?: string }, description: string }[]} problems
 * @param {() => void} again Polls the status after an action.
 */
export function nodesPart(node, problems, again) {
  if (!node) return undefined;
  const { owner, standbys, last_takeover: phases } = node;
  const unfit = (name) => unfitness(problems.find(({ kind, subject }) => kind === 'node_unfit' && subject.node === name));
  const lease = `${span(node.lease_age_seconds ?? 0)} ago`;
  const owners = owner
    ? [[visible(owner.name), 'owner', unfit(owner.name) ?? badge('good', 'serving'), address(owner.url), lease, '']]
    : [];
  const others = standbys.map((standby) => [
    visible(standby.name), 'standby', unfit(standby.name) ?? readiness(standby), address(standby.url),
    `${span(standby.age_seconds)} ago`,
    standby.problem ? '' : orderButton(handOver(standby.name), again),
  ]);
  const rows = [...owners, ...others];
  const total = phases.reduce((sum, { seconds }) => sum + seconds, 0);
  return part('nodes', 'Nodes',
    table('The owner serves the site, and standbys forward requests to it', ['Node', 'Role', 'State', 'URL', 'Last seen', 'Actions'],
      rows, rows.map(([name]) => name)),
    !standbys.length && el('p', null, badge('quiet', 'No standby'),
      ' If the owner stops, the site is down until a node starts. A second node needs the same settings, and its own site.node and site.url.'),
    el('p', null, `The data is in store ${node.store} (`, el('code', null, visible(node.location)),
      `), at epoch ${count(node.epoch)}. A takeover would replay ${many(node.journal_slots, 'journal slot')} (${bytes(node.journal_bytes)}).`),
    phases.length > 0 && el('p', { class: 'quiet' },
      `The last takeover took ${span(total)}: ${phases.map(({ name, seconds }) => `${name} ${span(seconds)}`).join(', ')}.`));
}
