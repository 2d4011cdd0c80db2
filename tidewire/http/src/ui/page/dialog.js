// Modal dialogs: confirming an action, and entering an access token.

import { el, prose, show } from './dom.js';
import { command, isDestructive } from './orders.js';
import { ask, askJson, failureOf, hasRole, hasToken, keepToken } from './server.js';
import { wordOf } from './topology.js';

/** How often a dialog fetches the state of the sink or source that it has acted on, in milliseconds. */
const FOLLOW_EVERY = 1_000;

function open(name, ...content) {
  let dialog = document.getElementById(name);
  if (!dialog) {
    dialog = el('dialog', { id: name, 'aria-labelledby': `${name}-title` });
    document.body.append(dialog);
  }
  dialog.replaceChildren(...content);
  if (!dialog.open) dialog.showModal();
  return dialog;
}

/** A command line that can be copied. */
export function copied(line) {
  const copy = async (event) => {
    const button = event.currentTarget;
    let said = 'Copied';
    try {
      await navigator.clipboard.writeText(line);
    } catch {
      getSelection().selectAllChildren(button.previousSibling);
      said = 'Selected';
    }
    button.textContent = said;
    setTimeout(() => { button.textContent = 'Copy'; }, 1500);
  };
  return el('div', { class: 'command' }, el('code', null, line), el('button', { type: 'button', onclick: copy }, 'Copy'), credentialsHint());
}

/** Says where a command finds its token and CA. The page knows no file names, and must not put the token in a command. */
function credentialsHint() {
  const variables = [hasToken() && 'TIDEWIRE_TOKEN_FILE', location.protocol === 'https:' && 'TIDEWIRE_CA (for a private CA)'].filter(Boolean);
  const plaintext = window.isSecureContext ? '' : ' Without TLS, it also needs --insecure-plaintext.';
  return variables.length > 0 && el('small', { class: 'quiet' }, `Needs a TIDEWIRE_PROFILE that lists this address, or ${variables.join(' and ')}.${plaintext}`);
}

/** A button that runs an action after the user confirms it. It is disabled if the token's role does not allow the action. */
export function orderButton(order, done) {
  const { role = 'admin' } = order;
  return el('button', {
    type: 'button', class: isDestructive(order) && 'danger', onclick: () => confirm(order, done),
    disabled: !hasRole(role), title: !hasRole(role) && `Needs a token with the ${role} role`,
  }, order.button);
}

/** A row of such buttons. */
export const orderButtons = (orders, done) => el('div', { class: 'buttons' }, orders.filter(Boolean).map((order) => orderButton(order, done)));

/** Shows the state of a sink or source for as long as `line` is on screen, because one that was restarted may halt again. */
async function follow({ list, name, tree }, line) {
  for (;;) {
    await new Promise((done) => setTimeout(done, FOLLOW_EVERY));
    if (!line.checkVisibility()) return;
    if (document.hidden) continue;
    try {
      const all = (await askJson(`/v1/admin/${list}`))[list];
      const { state = 'removed', reason } = all.find((each) => each.name === name && each.tree === tree) ?? {};
      show(line, prose(`Its state is now ${wordOf(state)}${reason ? `: ${reason}` : '.'}`));
    } catch (error) {
      show(line, prose(failureOf(error)));
    }
  }
}

function confirm(order, done) {
  const outcome = el('div', { role: 'status', class: 'outcome' });
  const yes = el('button', { type: 'button', class: isDestructive(order) ? 'yes danger' : 'yes' }, order.button);
  const no = el('button', { type: 'button', onclick: () => dialog.close() }, 'Cancel');
  const dialog = open('order',
    el('h2', { id: 'order-title' }, order.title),
    el('p', null, order.effect),
    el('p', { class: 'quiet' }, 'Equivalent command:'),
    copied(command(order.words)),
    outcome,
    el('div', { class: 'buttons' }, no, yes));
  yes.onclick = async () => {
    yes.disabled = true;
    outcome.textContent = 'Working\u2026';
    try {
      const answer = await ask(order.path, { method: order.method, body: order.body });
      const lines = order.outcome(JSON.parse(await answer.text() || '{}'));
      show(outcome, lines.filter(Boolean).map((line) => el('p', null, prose(line))));
      if (order.connector) follow(order.connector, outcome.appendChild(el('p', null, 'Checking its state\u2026')));
      yes.remove();
      no.textContent = 'Close';
      no.focus();
      done?.();
    } catch (error) {
      yes.disabled = false;
      show(outcome, el('p', null, prose(`Failed: ${failureOf(error)}`)));
    }
  };
  no.focus();
}

/** Asks for an access token and stores it for this tab. */
export function askForToken(why, done) {
  if (document.getElementById('token')?.open) return;
  const field = el('input', { type: 'password', id: 'token-field', autocomplete: 'off', required: true, 'aria-describedby': 'token-why' });
  const enter = (event) => {
    event.preventDefault();
    const token = field.value.trim();
    if (!/^[\x21-\x7e]+$/.test(token)) {
      show(document.getElementById('token-why'), 'A token can contain only printable ASCII characters, without spaces.');
      return;
    }
    keepToken(token);
    dialog.close();
    done();
  };
  const dialog = open('token',
    el('form', { onsubmit: enter },
      el('h2', { id: 'token-title' }, 'This node requires an access token'),
      el('p', { id: 'token-why', role: 'status' }, why),
      el('label', { for: 'token-field' }, 'Token'), field,
      el('p', { class: 'quiet' }, 'The token is stored until you close this tab.'),
      el('div', { class: 'buttons' }, el('button', { class: 'yes' }, 'Sign in'))));
  field.focus();
}
