// The server's answers, and the token that it may ask for. The token stays in the session of this tab.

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

/** The number of trees whose streams and consumers are fetched without being selected. */
export const TREES = 10;

/** Fetches the consumers of the named trees. Returns them in `found`, and a message for each failed tree in `errors`. */
export async function askConsumers(trees) {
  const asked = trees.map(async (tree) => {
    const found = [];
    let after = null;
    do {
      const query = after ? `?${new URLSearchParams({ after })}` : '';
      const page = await askJson(ofTree(tree, `streams/__ds/subscriptions${query}`));
      found.push(...page.subscriptions);
      after = page.next;
    } while (after);
    return found.map((consumer) => ({ ...consumer, tree }));
  });
  const results = await Promise.allSettled(asked);
  return {
    found: results.flatMap(({ value }) => value ?? []),
    errors: results.flatMap(({ reason }, at) => (reason ? `Could not list the consumers of ${trees[at]}: ${reason.message}` : [])),
  };
}

/** The path of something of a tree. */
export const ofTree = (tree, rest) => `/v1/trees/${encodeURIComponent(tree)}/${rest}`;
