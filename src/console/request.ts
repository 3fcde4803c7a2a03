/** Requests to the node that served the page, with the access token. Errors have the node's explanation. */
import { accessToken } from './status.js';

/** Sends a GET, or a POST if there is a body. */
export function request(path: string, body?: object): Promise<Response> {
  return body === undefined ? send('GET', path) : send('POST', path, JSON.stringify(body));
}

/** The `cause` of an error is the status of the answer. */
export async function send(method: string, path: string, json?: string): Promise<Response> {
  const token = accessToken();
  const answer = fetch(path, {
    method,
    headers: {
      accept: 'application/json, */*',
      ...(token !== undefined && { authorization: `Bearer ${token}` }),
      ...(json !== undefined && { 'content-type': 'application/json' }),
    },
    ...(json !== undefined && { body: json }),
  });
  const response = await answer.catch(() => {
    throw new Error('the node does not answer');
  });
  if (response.ok) return response;
  // The node explains an error in the field `detail` of a JSON body. An error from a proxy may have no such body.
  const problem = (await response.json().catch(() => ({}))) as { readonly detail?: string };
  throw new Error(problem.detail ?? `the answer has the status ${response.status}`, { cause: response.status });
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
