/** Requests to the node that served the page, with the access token. Errors have the node's explanation. */
import { isErrorCode, MerganserError } from '../base/error.js';
import { accessToken } from './token.js';

/** Sends a GET, or a POST if there is a body. */
export function request(path: string, body?: object): Promise<Response> {
  return send(path, body === undefined ? {} : { method: 'POST', json: JSON.stringify(body) });
}

interface Sending {
  readonly method?: string;
  readonly json?: string | undefined;
  /** By default the token of this tab. Null sends none. */
  readonly token?: string | null | undefined;
  readonly signal?: AbortSignal;
  readonly headers?: Readonly<Record<string, string>> | undefined;
}

/** The `cause` of an error is the status of the answer. */
export async function send(
  url: string,
  { method = 'GET', json, token = accessToken(), signal, headers }: Sending,
): Promise<Response> {
  // No token has other characters, and `fetch` would fail as if the node were away.
  if (/[^ -~]/.test(token ?? '')) throw new Error('this is no access token', { cause: 401 });
  const answer = fetch(url, {
    method,
    headers: {
      accept: 'application/json, */*',
      ...headers,
      ...(typeof token === 'string' && { authorization: `Bearer ${token}` }),
      ...(json !== undefined && { 'content-type': 'application/json' }),
    },
    body: json ?? null,
    signal: signal ?? null,
  });
  const response = await answer.catch(() => {
    signal?.throwIfAborted();
    throw new MerganserError(
      'CONNECT_FAILED',
      `the node does not answer${method === 'GET' ? '' : '; the write may be done'}`,
    );
  });
  if (response.ok) return response;
  // The node explains an error in the field `detail` of a JSON body. An error from a proxy may have no such body.
  const { code = '', detail } = (await response.json().catch(() => ({}))) as Partial<Record<string, string>>;
  const message = detail ?? `the answer has the status ${response.status}`;
  const error = new MerganserError(isErrorCode(code) ? code : 'CONNECT_FAILED', message);
  throw Object.assign(error, { cause: response.status });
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
