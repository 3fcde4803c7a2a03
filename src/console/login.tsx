/** The login form. The browser stores the token until the tab is closed, or on request a read-only one for good. */
import { type ReactNode, useEffect, useState } from 'react';
import { Permissions, UNLIMITED } from '../node/access/permissions.js';
import { forgetDrafts } from './editing/drafts.js';
import { send } from './request.js';
import { accessToken, keepToken, keepTokenOnScreen } from './token.js';

const RETRY_MS = 3000;

export function Login({ done }: { readonly done: (permissions: Permissions) => void }): ReactNode {
  const [token, setToken] = useState('');
  const [isKept, setKept] = useState(false);
  const [refusal, setRefusal] = useState(accessToken() === undefined ? '' : 'The node does not accept the token.');
  useEffect(forgetDrafts, []);
  const tryToken = async (): Promise<void> => {
    const entered = token.trim();
    const permissions = await fetchPermissions(entered);
    if (permissions === undefined) return setRefusal('The node does not accept this token.');
    if (isKept && permissions !== UNLIMITED && !isReadOnly(permissions))
      return setRefusal('A screen keeps only a token that can neither write nor delete.');
    keepToken(entered);
    if (isKept && permissions === UNLIMITED) void keepOnceChecked(entered);
    else if (isKept) keepTokenOnScreen(entered);
    done(permissions);
  };
  return (
    <form
      className="card"
      onSubmit={(event) => {
        event.preventDefault();
        void tryToken();
      }}
    >
      <h2>Access token</h2>
      <p>This page needs an access token. One for operators is created with this command:</p>
      <pre>
        <code>merganser token create console --allow admin</code>
      </pre>
      <p>A token with other permissions shows the keys that it may read.</p>
      <input
        type="password"
        autoComplete="off"
        aria-label="access token"
        required
        autoFocus
        value={token}
        onChange={({ target }) => setToken(target.value)}
      />{' '}
      <button type="submit">Open</button>
      <p>
        <label>
          <input type="checkbox" checked={isKept} onChange={({ target }) => setKept(target.checked)} /> Keep a read-only
          token on this screen, also after a restart
        </label>
      </p>
      <p role="status">{refusal}</p>
    </form>
  );
}

function isReadOnly(permissions: Permissions): boolean {
  return !permissions.isAdmin && !permissions.allowsAny(['write']) && !permissions.allowsAny(['delete']);
}

/** Only the node that served the page tells a token's permissions. Until it is back, the tab holds the token. */
async function keepOnceChecked(token: string): Promise<void> {
  const permissions = await fetchPermissions();
  if (permissions === undefined || accessToken() !== token) return;
  if (permissions === UNLIMITED) setTimeout(() => void keepOnceChecked(token), RETRY_MS);
  else if (isReadOnly(permissions)) keepTokenOnScreen(token);
}

/** Leads to the login if the node no longer accepts the token. That node has just answered, so the page can be loaded. */
export async function reloadIfRefused(): Promise<void> {
  if ((await fetchPermissions()) === undefined) location.reload();
}

/** Returns undefined if the node requires another token, and `UNLIMITED` itself if it does not answer. */
export async function fetchPermissions(token?: string): Promise<Permissions | undefined> {
  try {
    return new Permissions('this token', (await (await send('./console/permissions', { token })).json()) as string[]);
  } catch (error) {
    // If the node is unreachable, offer all pages, because they report that to the user.
    return (error as Error).cause === 401 ? undefined : UNLIMITED;
  }
}
