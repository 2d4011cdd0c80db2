// The actions that an operator can run. Each has its dialog text, its HTTP request and the equivalent command.
// `outcome` turns the response into the lines to show, which say what the command would print. `role` is admin by default.

import { bytes, many, quoted } from './words.js';

const part = encodeURIComponent;

/** Builds a command line for this node. Without `--url`, a profile could send it to another site. */
export function command(words, url = new URL('.', location.href).href.slice(0, -1)) {
  return ['tidewire', ...words, '--url', url].map(quoted).join(' ');
}

/** Whether an action can lose data, skip work or end a report permanently. */
export const isDestructive = ({ words }) => words[0] !== 'gc' && ['seal', 'retire', 'skip', 'drop', 'accept'].includes(words[1]);

const connectorOrder = (noun) => (verb, title, effect, outcome) => ({ name, tree }) => ({
  title: `${title} ${noun} ${name}`,
  button: title,
  effect,
  words: [`${noun}s`, verb, name, '--tree', tree],
  method: 'POST',
  path: `/v1/admin/${noun}s/${part(name)}/${verb}?tree=${part(tree)}`,
  outcome: (response) => outcome(name, response),
  connector: { list: `${noun}s`, name, tree },
});

/** The outcome of an action whose response has nothing to add. */
const plainly = (done) => (name) => [`${done} ${name}.`];

const takeoverOutcome = (name, { owner, epoch, from, former_owner: former = from, waiting }) => [
  former ? `${owner} took over ${name} from ${former} (epoch ${epoch}).` : `${owner} already owns ${name} (epoch ${epoch}).`,
  waiting && `It is not running yet: ${waiting}`,
];

const sinkOrder = connectorOrder('sink');
const sourceOrder = connectorOrder('source');

export const pauseSink = sinkOrder('pause', 'Pause', 'The sink finishes the deliveries in flight and stays paused, even across restarts. The log is retained for it in the meantime.', plainly('Paused'));
export const resumeSink = sinkOrder('resume', 'Resume', 'The sink resumes delivery from its stored position.', plainly('Resumed'));
export const takeOverSink = sinkOrder('takeover', 'Take over', 'This site becomes the owner and delivers from where the current owner stopped. That site becomes a standby.', takeoverOutcome);
export const restartSink = sinkOrder('restart', 'Restart', 'The sink retries immediately, even if it is halted.', plainly('Restarted'));

export const pauseSource = sourceOrder('pause', 'Pause', 'The source stops reading and stays paused, even across restarts. The other system has to retain its changes in the meantime.', plainly('Paused'));
export const resumeSource = sourceOrder('resume', 'Resume', 'The source continues from its stored position. If it has halted, fix the cause first.', plainly('Resumed'));
export const takeOverSource = sourceOrder('takeover', 'Take over', 'This site becomes the owner and reads from the last position that it has received. The current owner becomes a standby.', takeoverOutcome);

const peerOrder = (verb, title, effect, outcome) => (id) => ({
  title: `${title}: ${id}`,
  button: title,
  effect,
  words: ['peers', verb, id],
  method: 'POST',
  path: `/v1/admin/peers/${part(id)}/${verb}`,
  outcome: (response) => outcome(id, response),
});

const warned = (warnings) => warnings.filter(Boolean).map((warning) => `Warning: ${warning}`);

export const pausePeer = peerOrder('pause', 'Pause replication', 'Replication stops in both directions until you resume it, even across restarts. The logs are retained for the peer in the meantime.',
  (id) => [`Paused ${id}. The log is retained for it.`]);
export const resumePeer = peerOrder('resume', 'Resume replication', 'Replication continues where it stopped. If the site was sealed, its writes are accepted again.',
  (id, { readmitted, warning }) => [`Resumed ${id}.${readmitted ? ' It is readmitted on all sites.' : ''}`, ...warned([warning])]);
export const restartPeer = peerOrder('restart', 'Reconnect', 'The node closes its links to the peer and reconnects. This clears any recorded refusal.', plainly('Restarted the links to'));
export const sealPeer = peerOrder('seal', 'Seal site', 'Seal a site only if it is permanently gone. This site then retains no log for it, does not wait for it, and accepts none of its writes. Other sites are not affected. Writes that exist only on the sealed site are lost.',
  (id, { freed_bytes: freed, unfetched }) => [`Sealed ${id}, and released ${bytes(freed)} of log.`, ...warned(unfetched)]);

const RETIREMENT_STATES = {
  complete: 'The retirement is complete.',
  in_progress: 'The remaining sites are still exchanging its last writes. The retirement continues by itself.',
  blocked: 'The retirement is blocked. It continues by itself once these obstacles are gone:',
};

export const retirePeer = peerOrder('retire', 'Retire site', 'Retire a site only if it is permanently gone. The remaining sites share its last writes and seal it, and this site takes over its streams, consumers, sinks and sources. Writes that exist only on the retired site are lost.',
  (_, { state, obstacles, warnings }) => [RETIREMENT_STATES[state] ?? state, ...obstacles, ...warned(warnings)]);

export const handOver = (node) => ({
  title: `Hand the site over to ${node}`,
  button: 'Hand over',
  effect: `The owner stops cleanly and becomes a standby, and ${node} takes over. Requests wait for a few seconds. No acknowledged write is lost.`,
  words: ['nodes', 'handover', '--to', node],
  method: 'POST',
  path: `/v1/admin/nodes/handover?to=${part(node)}`,
  outcome: () => [`The handover has started. The list of nodes shows when ${node} is the owner.`],
});

export const acceptProblem = (id) => ({
  title: `Accept problem ${id}`,
  button: 'Accept',
  effect: 'The report ends, but nothing is repaired. A later occurrence is reported again.',
  words: ['problems', 'accept', id],
  method: 'POST',
  path: `/v1/admin/problems/${part(id)}/accept`,
  outcome: ({ accepted }) => [`Accepted: ${accepted}`],
});

/** What can hold a log, apart from peers, sinks and readers. */
const LOG_HOLDERS = { checkpoint: 'the tree\u2019s own checkpoint', age: 'wal_retention', dead_letters: 'the tree\u2019s dead letters' };

export const collect = (tree) => ({
  title: `Trim the log of ${tree}`,
  button: 'Trim log',
  effect: 'The node writes any snapshots that are needed and removes old records from the log. Records that a peer, sink or named reader still needs are retained.',
  words: ['gc', tree],
  method: 'POST',
  path: `/v1/admin/trees/${part(tree)}/gc`,
  outcome: ({ trimmed_records: records, trimmed_bytes: size, after, held_by: held, consumers }) => [
    `Trimmed ${many(records, 'record')}, ${bytes(size)}. The log still has ${many(after.records, 'record')}, and takes ${bytes(after.physical_bytes)} on disk.`,
    held ? `It is held by ${LOG_HOLDERS[held.consumer] ?? held.consumer} from position ${held.position}, ${bytes(held.bytes)}.` : 'Nothing holds the log.',
    ...consumers.filter(({ state }) => state === 'fell_off').map(({ name }) => `The position of ${name} was trimmed, so it needs a seed.`),
  ],
});

const consumerOrder = (verb, title, effect, done) => ({ id, tree }) => ({
  title: `${title}: ${id}`,
  button: title,
  effect,
  words: ['consumers', verb, id, '--tree', tree],
  method: 'POST',
  path: `/v1/trees/${part(tree)}/streams/__ds/subscriptions/${part(id)}/${verb}`,
  role: 'write',
  outcome: () => [`${done} ${id}.`],
});

export const pauseConsumer = consumerOrder('pause', 'Pause', 'The consumer stops at its current item until you resume it.', 'Paused');
export const resumeConsumer = consumerOrder('resume', 'Resume', 'The consumer continues with the item at which it stopped.', 'Resumed');
export const skipItem = consumerOrder('skip', 'Skip item', 'The consumer skips the item at which it stopped and continues with the next one. The item stays in its stream.', 'Skipped an item of');

/** Skips the failing item, or the trimmed items, of one stream. */
export function skipInStream(consumer, stream) {
  const order = skipItem(consumer);
  return { ...order, title: `${order.title} in ${stream}`, words: [...order.words, `--stream=${stream}`], body: JSON.stringify({ stream }) };
}

const dotPath = (dot) => dot.split('/').map(part).join('/');

export const replayLetter = (tree, dot) => ({
  title: `Replay dead letter ${dot}`,
  button: 'Replay',
  effect: 'The node tries to apply the record again. It runs the same checks, so fix the cause first.',
  words: ['dead-letters', 'replay', tree, dot],
  method: 'POST',
  path: `/v1/admin/trees/${part(tree)}/dead-letters/${dotPath(dot)}/replay`,
  outcome: () => [`Replayed ${dot}. Sinks and readers receive its keys as snapshot rows.`],
});

export const dropLetter = (tree, dot) => ({
  title: `Drop dead letter ${dot}`,
  button: 'Drop',
  effect: 'The record will never be applied on this site. You cannot undo this.',
  words: ['dead-letters', 'drop', tree, dot],
  method: 'DELETE',
  path: `/v1/admin/trees/${part(tree)}/dead-letters/${dotPath(dot)}`,
  outcome: () => [`Dropped ${dot}. It will never be applied on this site.`],
});

export const replaySinkLetter = ({ name, tree }, dot) => ({
  title: `Replay dead letter ${dot} of sink ${name}`,
  button: 'Replay',
  effect: 'The sink sends the current value of the key. If the destination rejects that too, the dead letter is kept.',
  words: ['dead-letters', 'replay', tree, dot, '--sink', name],
  method: 'POST',
  path: `/v1/admin/dead-letters/${part(name)}/${dotPath(dot)}/replay?tree=${part(tree)}`,
  outcome: () => [`Replayed ${dot}. The destination has the key\u2019s current value.`],
});

export const dropSinkLetter = ({ name, tree }, dot) => ({
  title: `Drop dead letter ${dot} of sink ${name}`,
  button: 'Drop',
  effect: 'The record will never be delivered. You cannot undo this.',
  words: ['dead-letters', 'drop', tree, dot, '--sink', name],
  method: 'DELETE',
  path: `/v1/admin/dead-letters/${part(name)}/${dotPath(dot)}?tree=${part(tree)}`,
  outcome: () => [`Dropped ${dot}. It will never be delivered to ${name}.`],
});
