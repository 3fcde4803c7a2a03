// A web application that logs its users in and out, and gives their pages short-lived tokens for Merganser.
//   node examples/login/server.mjs ws://127.0.0.1:7400
//   (umask 077 && merganser secret > merganser.secret)
//   merganser start --secret-file merganser.secret \
//     --jwks-url http://127.0.0.1:3000/jwks.json --jwt-issuer wallboard --jwt-audience merganser \
//     --jwt-allow 'read:stats/*' --jwt-allow 'read,write:agents/{sub}/*' --jwt-allow 'read,join:online'
import { randomUUID } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { pathToFileURL } from 'node:url';
import { exportJWK, generateKeyPair, SignJWT } from 'jose';

const PAGE = new URL('wallboard.html', import.meta.url);
const SDK = new URL('../../dist/browser/', import.meta.url);

/** @param nodes the addresses of the nodes, for the page */
export async function startApplication({ nodes, port = 3000, lifetime = '5m' }) {
  /** The newest key signs. The previous one stays public, for the tokens that it has signed. */
  let keys = [];
  const rotateKey = async () => {
    keys = [{ kid: randomUUID(), ...(await generateKeyPair('ES256')) }, ...keys.slice(0, 1)];
  };
  const publicKeys = () =>
    Promise.all(keys.map(async ({ kid, publicKey }) => ({ ...(await exportJWK(publicKey)), kid })));
  const tokenFor = (user) =>
    new SignJWT()
      .setProtectedHeader({ alg: 'ES256', kid: keys[0].kid })
      .setIssuer('wallboard')
      .setAudience('merganser')
      .setSubject(user)
      .setExpirationTime(lifetime)
      .sign(keys[0].privateKey);
  const users = new Map();

  async function answer(request, response) {
    const { pathname, searchParams } = new URL(request.url, 'http://application');
    const send = (type, body) =>
      response.writeHead(200, { 'content-type': type, 'cache-control': 'no-store' }).end(body);
    if (pathname === '/jwks.json') return send('application/json', JSON.stringify({ keys: await publicKeys() }));
    if (pathname === '/login') {
      // A real application checks a password here, or asks its identity provider.
      const id = randomUUID();
      users.set(id, searchParams.get('user') ?? 'ann');
      return response.writeHead(303, { location: '/', 'set-cookie': `login=${id}; HttpOnly; SameSite=Lax` }).end();
    }
    const session = /\blogin=([\w-]+)/.exec(request.headers.cookie ?? '')?.[1];
    if (pathname === '/logout' && request.method === 'POST') {
      users.delete(session);
      return response.writeHead(204, { 'set-cookie': 'login=; Max-Age=0' }).end();
    }
    if (pathname === '/token')
      return users.has(session)
        ? send('text/plain', await tokenFor(users.get(session)))
        : response.writeHead(401).end();
    if (pathname === '/settings') return send('application/json', JSON.stringify({ nodes }));
    if (/^\/sdk\/(?:chunks\/)?[\w.-]+\.js$/.test(pathname))
      return send('text/javascript', await readFile(new URL(pathname.slice(5), SDK)));
    return send('text/html', await readFile(PAGE));
  }

  await rotateKey();
  const server = createServer((request, response) => void answer(request, response).catch(() => response.destroy()));
  await new Promise((resolve) => server.listen(port, '127.0.0.1', resolve));
  return { url: `http://127.0.0.1:${server.address().port}`, rotateKey, server };
}

if (import.meta.url === pathToFileURL(process.argv[1]).href) {
  const { url } = await startApplication({ nodes: process.argv.slice(2) });
  console.log(`Open ${url}/`);
}
