// The server's answers, and the token that it may ask for. The token stays in the session of this tab.

import { sentence } from './words.js';

// A proxy may serve several nodes under different paths of one origin, and each has its own token.
const TOKEN = `tidewire-token ${location.pathname}`;

/** What the server said when it did not do something. */
export class Refusal extends Error {
  constructor(status, kind, message) {
    super(message);
    this.status = status;
    this.kind = kind;
  }
}

export const hasToken = () => sessionStorage.getItem(TOKEN) !== null;
export const keepToken = (token) => sessionStorage.setItem(TOKEN, token);
export const forgetToken = () => sessionStorage.removeItem(TOKEN);

/** Each role includes those before it. */
const ROLES = ['read', 'write', 'admin'];
let ownRole = 'admin';

/** Records the role that the node reports for this tab's token. */
export function noteRole(role = 'admin') {
  ownRole = role;
}

export const hasRole = (role) => ROLES.indexOf(ownRole) >= ROLES.indexOf(role);

/** Says why a request has failed. */
export const failureOf = (error) => sentence(error.status ? error.message : 'The node is not responding');

/** One request. An answer that is no success becomes a `Refusal`; without an answer, fetch's own error. */
export async function ask(path, { method = 'GET', signal, headers = {}, body } = {}) {
  const token = sessionStorage.getItem(TOKEN);
  if (token !== null) headers = { ...headers, Authorization: `Bearer ${token}` };
  // This header shows the node that the request comes from its own page, even if a proxy has changed `Host`.
  headers = { ...headers, 'X-Requested-With': 'tidewire' };
  // The path is relative to the page, which a proxy may serve under a sub-path.
  const answer = await fetch(`.${path}`, { method, headers, body, signal, cache: 'no-store', redirect: 'error' });
  if (answer.ok) return answer;
  let said;
  try {
    said = await answer.json();
  } catch {
    // A proxy responds with these statuses when it cannot reach the node.
    if ([502, 503, 504].includes(answer.status)) throw new Error(`The proxy cannot reach the node (HTTP ${answer.status})`);
  }
  throw new Refusal(answer.status, said?.error?.kind, said?.error?.message ?? said?.reasons?.join('; ') ?? `HTTP ${answer.status}`);
}

export async function askJson(path, options) {
  return (await ask(path, options)).json();
}

/** The path of something of a tree. */
export const ofTree = (tree, rest) => `/v1/trees/${encodeURIComponent(tree)}/${rest}`;
