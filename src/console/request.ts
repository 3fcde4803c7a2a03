/** Sends requests of an operator to the node that served this page. */
import { accessToken } from './status.js';

/**
 * Sends a POST with `body` as JSON, or a GET if there is no body. If the request fails, throws an error with the node's
 * explanation as its message.
 */
export async function request(path: string, body?: object): Promise<Response> {
  const token = accessToken();
  const answer = fetch(path, {
    method: body === undefined ? 'GET' : 'POST',
    headers: {
      ...(token !== undefined && { authorization: `Bearer ${token}` }),
      ...(body !== undefined && { 'content-type': 'application/json' }),
    },
    ...(body !== undefined && { body: JSON.stringify(body) }),
  });
  const response = await answer.catch(() => {
    throw new Error('the node does not answer');
  });
  if (response.ok) return response;
  // The node explains an error in the field `detail` of a JSON body. An error from a proxy may have no such body.
  const problem = (await response.json().catch(() => ({}))) as { readonly detail?: string };
  throw new Error(problem.detail ?? `the answer has the status ${response.status}`);
}
