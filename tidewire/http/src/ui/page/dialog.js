// Modal dialogs: confirming an action, and entering an access token.

import { el, show } from './dom.js';
import { command, isDestructive } from './orders.js';
import { ask, hasToken, keepToken } from './server.js';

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

/** A button that runs an action after the user confirms it. */
export const orderButton = (order, done) =>
  el('button', { type: 'button', class: isDestructive(order) && 'danger', onclick: () => confirm(order, done) }, order.button);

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
      const lines = order.outcome?.(await answer.json()) ?? ['Done.'];
      show(outcome, lines.map((line) => el('p', null, line)));
      yes.remove();
      no.textContent = 'Close';
      no.focus();
      done?.();
    } catch (error) {
      yes.disabled = false;
      outcome.textContent = `Failed: ${error.message}`;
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
  // Without a token there is nothing to show.
  dialog.oncancel = (event) => event.preventDefault();
  field.focus();
}
