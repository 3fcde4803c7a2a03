/** Where the browser keeps the access token. */

const TOKEN_ITEM = 'merganser-token';

/** The access token that was entered in this tab, or else the one that this screen keeps. */
export function accessToken(): string | undefined {
  return sessionStorage.getItem(TOKEN_ITEM) ?? localStorage.getItem(TOKEN_ITEM) ?? undefined;
}

export function keepToken(token: string): void {
  sessionStorage.setItem(TOKEN_ITEM, token);
}

/** Keeps a token across restarts of the browser. */
export function keepTokenOnScreen(token: string): void {
  localStorage.setItem(TOKEN_ITEM, token);
}

export function forgetToken(): void {
  localStorage.removeItem(TOKEN_ITEM);
  sessionStorage.removeItem(TOKEN_ITEM);
}
