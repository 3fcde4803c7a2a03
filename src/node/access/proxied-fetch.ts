/** Fetches a JWK Set through an HTTPS proxy. The global `fetch` takes a proxy only for the whole process. */
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { text } from 'node:stream/consumers';
import { HttpsProxyAgent } from 'https-proxy-agent';
import type { FetchImplementation } from 'jose';

export function fetchThrough(proxy: string): FetchImplementation {
  return async (url, { headers, signal }) => {
    // The agent needs the signal too, for a proxy that never answers.
    const options = { agent: new HttpsProxyAgent(proxy, { signal }), headers: Object.fromEntries(headers), signal };
    const answer = await new Promise<IncomingMessage>((resolve, reject) => {
      get(url, options, resolve).on('error', (cause) => reject(new Error('no answer through HTTPS_PROXY', { cause })));
    });
    if (answer.statusCode === 200) return new Response(await text(answer));
    answer.destroy();
    throw new Error(`the issuer or HTTPS_PROXY has answered with the status ${answer.statusCode}`);
  };
}
