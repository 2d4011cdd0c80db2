// The server's answers, and the token that it may ask for. The token stays in the session of this tab.

const TOKEN = 'tidewire-token';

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

/** One request. An answer that is no success becomes a `Refusal`; without an answer, fetch's own error. */
export async function ask(path, { method = 'GET', signal, headers = {}, body } = {}) {
  const token = sessionStorage.getItem(TOKEN);
  if (token !== null) headers = { ...headers, Authorization: `Bearer ${token}` };
  const answer = await fetch(path, { method, headers, body, signal, cache: 'no-store', redirect: 'error' });
  if (answer.ok) return answer;
  let said;
  try {
    said = await answer.json();
  } catch {
    said = undefined;
  }
  throw new Refusal(answer.status, said?.error?.kind, said?.error?.message ?? said?.reasons?.join('; ') ?? `HTTP ${answer.status}`);
}

export async function askJson(path, options) {
  return (await ask(path, options)).json();
}

/** Trees that are asked for their streams and consumers. */
export const TREES = 10;

/** The consumers of the streams of some trees, each with its tree. Where the token does not reach there are none. */
export async function askConsumers(trees, signal) {
  const asked = trees.slice(0, TREES).map(async ({ name: tree }) => {
    const found = [];
    let after = null;
    do {
      const query = after ? `?${new URLSearchParams({ after })}` : '';
      const page = await askJson(ofTree(tree, `streams/__ds/subscriptions${query}`), { signal });
      found.push(...page.subscriptions);
      after = page.next;
    } while (after);
    return found.map((consumer) => ({ ...consumer, tree }));
  });
  return (await Promise.allSettled(asked)).flatMap(({ value }) => value ?? []);
}

/** The path of something of a tree. */
export const ofTree = (tree, rest) => `/v1/trees/${encodeURIComponent(tree)}/${rest}`;
