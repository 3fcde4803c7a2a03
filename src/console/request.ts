/** Requests to the node that served the page, with the access token. Errors have the node's explanation. */
import { accessToken } from './status.js';

/** Sends a GET, or a POST if there is a body. */
export function request(path: string, body?: object): Promise<Response> {
  return send(path, body === undefined ? {} : { method: 'POST', json: JSON.stringify(body) });
}

interface Sending {
  readonly method?: string;
  readonly json?: string | undefined;
  /** By default the token of this tab. */
  readonly token?: string | undefined;
  readonly signal?: AbortSignal;
}

/** The `cause` of an error is the status of the answer, and its `code` that of the node. */
export async function send(
  url: string,
  { method = 'GET', json, token = accessToken(), signal }: Sending,
): Promise<Response> {
  // No token has other characters, and `fetch` would fail as if the node were away.
  if (/[^ -~]/.test(token ?? '')) throw new Error('this is no access token', { cause: 401 });
  const answer = fetch(url, {
    method,
    headers: {
      accept: 'application/json, */*',
      ...(token !== undefined && { authorization: `Bearer ${token}` }),
      ...(json !== undefined && { 'content-type': 'application/json' }),
    },
    body: json ?? null,
    signal: signal ?? null,
  });
  const response = await answer.catch(() => {
    throw new Error(`the node does not answer${method === 'GET' ? '' : '; the write may be done'}`);
  });
  if (response.ok) return response;
  // The node explains an error in the field `detail` of a JSON body. An error from a proxy may have no such body.
  const problem = (await response.json().catch(() => ({}))) as { readonly detail?: string; readonly code?: string };
  const message = problem.detail ?? `the answer has the status ${response.status}`;
  throw Object.assign(new Error(message, { cause: response.status }), { code: problem.code });
}

/** Saves an answer as a file, and returns its size. A plain link could not send the access token. */
export async function download(path: string, name: string): Promise<number> {
  const content = await (await request(path)).blob();
  saveFile(content, name);
  return content.size;
}

export function saveFile(content: Blob, name: string): void {
  const link = Object.assign(document.createElement('a'), { href: URL.createObjectURL(content), download: name });
  link.click();
  // The download needs the URL for a while after the click.
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}
