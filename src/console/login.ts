/**
 * The login form of the console. It appears if the node requires an access token, and the browser has no valid token.
 * The browser stores the token until the tab is closed. `h(tag, attributes, ...children)` creates an HTML element.
 */
import { Permissions, UNLIMITED } from '../node/access/permissions.js';
import { request } from './request.js';
import { h, setText } from './dom.js';
import { accessToken, keepToken } from './status.js';

/** Shows the form, if necessary, until the user has entered a valid token. Resolves with its permissions. */
export async function logIn(root: Element): Promise<Permissions> {
  const permitted = await fetchPermissions();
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
  const answer = await new Promise<Permissions>((resolve) => {
    form.addEventListener('submit', (event) => {
      event.preventDefault();
      const tryToken = async (): Promise<void> => {
        keepToken(input.value.trim());
        const result = await fetchPermissions();
        if (result === undefined) setText(errorLine, 'The node does not accept this token.');
        else resolve(result);
      };
      void tryToken();
    });
  });
  form.remove();
  return answer;
}

/** Returns undefined if the node requires another token. */
async function fetchPermissions(): Promise<Permissions | undefined> {
  try {
    return new Permissions('this token', (await (await request('./console/permissions')).json()) as string[]);
  } catch (error) {
    // If the node is unreachable, offer all pages, because they report that to the user.
    return (error as Error).cause === 401 ? undefined : UNLIMITED;
  }
}
