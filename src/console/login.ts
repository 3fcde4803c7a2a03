/**
 * The login form of the console. It appears if the node requires an access token, and the browser has no valid token.
 * The browser stores the token until the tab is closed. `h(tag, attributes, ...children)` creates an HTML element.
 */
import { h, setText } from './dom.js';
import { accessToken, keepToken } from './status.js';

/**
 * The view that the user may see. `cluster` is the whole console, and requires the permission `admin` or `monitor`.
 * `keys` shows only the keys that the token may read.
 */
export type Permitted = 'cluster' | 'keys';

/** Shows the form, if necessary, until the user has entered a valid token. Resolves with the permitted view. */
export async function logIn(root: Element): Promise<Permitted> {
  const permitted = await fetchPermittedView();
  if (permitted !== undefined) return permitted;
  const input = h('input', { type: 'password', autocomplete: 'off', 'aria-label': 'access token', required: true });
  const errorLine = h(
    'p',
    { role: 'status' },
    accessToken() === undefined ? '' : 'The node does not accept the token.',
  );
  const form = h(
    'form',
    { class: 'card' },
    h('h2', {}, 'Access token'),
    h('p', {}, 'This page needs an access token. One for operators is created with this command: '),
    h('pre', {}, h('code', {}, 'merganser token create console --allow admin')),
    h('p', {}, 'A token with other permissions shows the keys that it may read.'),
    input,
    ' ',
    h('button', { type: 'submit' }, 'Open'),
    errorLine,
  );
  root.append(form);
  input.focus();
  const answer = await new Promise<Permitted>((resolve) => {
    form.addEventListener('submit', (event) => {
      event.preventDefault();
      const tryToken = async (): Promise<void> => {
        keepToken(input.value.trim());
        const result = await fetchPermittedView();
        if (result === undefined) setText(errorLine, 'The node does not accept this token.');
        else resolve(result);
      };
      void tryToken();
    });
  });
  form.remove();
  return answer;
}

/** Tests the stored token with a request for the status. Returns undefined if the node requires another token. */
async function fetchPermittedView(): Promise<Permitted | undefined> {
  const token = accessToken();
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  try {
    const { status } = await fetch('./status', { headers });
    if (status === 401) return undefined;
    // 403 means that the token is valid, but may not monitor the cluster.
    return status === 403 ? 'keys' : 'cluster';
  } catch {
    // The node is unreachable. Open the cluster view, because it reports that to the user.
    return 'cluster';
  }
}
