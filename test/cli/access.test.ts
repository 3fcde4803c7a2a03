import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, connect, createServer } from 'node:net';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { connect as connectClient } from '../../src/client/index.js';
import type { MerganserNode } from '../../src/node/index.js';
import { authorityCertificates } from '../../src/node/access/authority.js';
import { ClusterSecret, newSecret } from '../../src/node/access/secret.js';
import type { TokenStatus } from '../../src/node/access/tokens.js';
import { administer, aToken, SECRET } from '../node/access/credentials.js';
import { aClient, aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { run } from './run.js';

describe('the command line', () => {
  it('prints the two commands that protect a node on a public address, and these work', async () => {
    const refused = await run(['start', '--listen', '0.0.0.0:7400']);
    expect(refused).toMatchObject({ code: 1, out: '', err: expect.stringMatching(/^NO_CREDENTIALS/) as string });
    expect(refused.err).toContain('merganser start --listen 0.0.0.0:7400 --secret-file merganser.secret');
    const [one, two] = await Promise.all([run(['secret']), run(['secret'])]);
    expect(one.out).toMatch(/^mgs_[\w-]{43}\n$/);
    expect(one.out).not.toBe(two.out);
  });

  it('administers a node with its secret, and manages access tokens', async () => {
    const file = join(await mkdtemp(join(tmpdir(), 'merganser-')), 'secret');
    await writeFile(file, (await run(['secret'])).out);
    const node = await aNode({ secretFile: file });
    const at = ['--at', urlOf(node), '--secret-file', file];
    expect(await run(['status', '--at', urlOf(node)])).toMatchObject({
      code: 1,
      err: expect.stringMatching(/^NOT_AUTHENTICATED/) as string,
    });
    expect((await run(['status', ...at])).out).toContain(node.name);
    const created = await run(['token', 'create', 'web', '--allow', 'read,write:cart/*', '--expires', '90d', ...at]);
    const token = created.out.trim();
    const db = await aClient(urlOf(node), { token });
    await db.counter('cart/1').increment();
    await db.close();
    const listed = await run(['token', 'list', ...at]);
    expect(listed.out).toContain('read,write:cart/*');
    expect(listed.out).not.toContain(token);
    expect((await run(['export', ...at])).out).toContain('cart/1');
    const rotated = await run(['token', 'rotate', 'web', '--overlap', '0', '--expires', '200d', ...at]);
    expect(rotated.out).toMatch(/^mgt_web\./);
    const [web] = JSON.parse((await run(['token', 'list', '--json', ...at])).out) as [TokenStatus];
    expect((web.until ?? 0) - web.created).toBe(200 * 86_400_000);
    expect((await run(['token', 'revoke', 'web', ...at])).out).toBe('revoked: web\n');
    expect((await run(['token', 'list', '--json', ...at])).out).toBe('[]\n');
    const late = await run(['token', 'create', 'web', '--allow', 'admin', '--expires', 'soon', ...at]);
    expect(late).toMatchObject({ code: 1, err: expect.stringMatching(/^BAD_ARGUMENT --expires/) as string });
    const secret = (await readFile(file, 'utf8')).trim();
    expect(JSON.stringify([listed, late])).not.toContain(secret);
  });

  it('accepts a token with the line break of its file, also over an encrypted connection', async () => {
    const node = await aNode({ secret: SECRET, tls: true });
    const folder = await mkdtemp(join(tmpdir(), 'merganser-'));
    atTheEnd(() => rm(folder, { recursive: true }));
    const ca = join(folder, 'ca.crt');
    await writeFile(ca, (await run(['ca'], { MERGANSER_SECRET: SECRET })).out);
    const at = ['--at', urlOf(node)];
    const { out: token } = await run(['token', 'create', 'ops', '--allow', 'monitor', ...at], {
      MERGANSER_SECRET: SECRET,
    });
    expect(token).toMatch(/\n$/);
    const status = await run(['status', ...at], { MERGANSER_TOKEN: token, MERGANSER_CA: ca });
    expect(status).toMatchObject({ code: 0, err: '', out: expect.stringContaining(node.name) as string });
  });

  it('sends a token to no other server of this machine if it has an authority, and neither does a client', async () => {
    const node = await aNode({ secret: SECRET });
    const token = await aToken(node, 'ops', ['admin']);
    const folder = await mkdtemp(join(tmpdir(), 'merganser-'));
    atTheEnd(() => rm(folder, { recursive: true }));
    const [file, ca] = [join(folder, 'ca.crt'), await authorityCertificates(new ClusterSecret([SECRET]))];
    await writeFile(file, ca);
    const env = { MERGANSER_TOKEN: token, MERGANSER_CA: file };
    const { host } = new URL(urlOf(node));
    expect(await run(['status', '--at', host], env)).toMatchObject({ code: 0, err: '' });
    expect(await (await aClient(host, { token, ca })).keys()).toEqual([]);
    const stranger = new URL(urlOf(await aNode({ secret: newSecret() }))).host;
    expect((await run(['status', '--at', stranger], env)).err).toMatch(/^BAD_CERTIFICATE/);
    await expect(connectClient(stranger, { token, ca })).rejects.toMatchObject({ code: 'BAD_CERTIFICATE' });
  });

  it('shows its secret answers to no program that relays them, and sends nothing to another server', async () => {
    const node = await aNode({ secret: SECRET });
    const port = Number(new URL(urlOf(node)).port);
    const seen: Buffer[] = [];
    const relay = createServer((near) => {
      const far = connect(port, '127.0.0.1');
      near.pipe(far).pipe(near);
      for (const socket of [near, far]) socket.on('data', (data) => void seen.push(data)).on('error', () => undefined);
    });
    const server = createHttpServer((request, response) => {
      seen.push(Buffer.from(request.url ?? ''));
      response.end('{}');
    });
    for (const one of [relay, server]) atTheEnd(() => void one.close());
    await once(relay.listen(port, '::1'), 'listening');
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const create = (at: string): ReturnType<typeof run> =>
      run(['token', 'create', 'web', '--allow', 'admin', '--at', at], { MERGANSER_SECRET: SECRET });
    const created = await create(`[::1]:${port}`);
    expect(created).toMatchObject({ code: 0, out: expect.stringMatching(/^mgt_web\./) as string });
    expect(seen.length).toBeGreaterThan(0);
    expect(Buffer.concat(seen).toString('latin1')).not.toContain('mgt_');
    seen.length = 0;
    expect((await create(`127.0.0.1:${(server.address() as AddressInfo).port}`)).err).toMatch(/^NOT_A_NODE/);
    expect(seen).toEqual([]);
  });

  it('changes no other node than the one at the address, even if a program passes its connections on', async () => {
    const [meant, other] = await Promise.all([
      aNode({ secret: SECRET, node: 'meant', join: ['127.0.0.1:1'], eager: true }),
      aNode({ secret: SECRET, node: 'other', join: ['127.0.0.1:1'], eager: true }),
    ]);
    const portOf = (node: MerganserNode): number => Number(new URL(urlOf(node)).port);
    /** The nodes to which the next connections lead. */
    let targets: MerganserNode[] = [];
    const relay = createServer((near) => {
      const far = connect(portOf(targets.shift() ?? other), '127.0.0.1');
      near.pipe(far).pipe(near);
      for (const socket of [near, far]) socket.on('error', () => undefined);
    });
    atTheEnd(() => void relay.close());
    // The node listens at this port of 127.0.0.1.
    await once(relay.listen(portOf(meant), '::1'), 'listening');
    const at = ['--at', `[::1]:${portOf(meant)}`];
    for (const command of [['leave', '--force', '--yes'], ['drain'], ['bootstrap', '--yes']]) {
      targets = [meant];
      const changed = await run([...command, ...at], { MERGANSER_SECRET: SECRET });
      expect([command, changed.err]).toEqual([command, expect.stringContaining('but the request is for meant')]);
      const passedOn = await run([...command, ...at], { MERGANSER_SECRET: SECRET });
      expect([command, passedOn.err]).toEqual([command, expect.stringContaining('another program has passed')]);
    }
    expect([other.isReady, other.status().complete]).toEqual([true, false]);
    // Another machine also has this address.
    const recipient = { ...other.status(), address: new URL(urlOf(other)).host, network: 'of another machine' };
    const elsewhere = await administer(other, '/v1/admin/drain', { recipient });
    expect(elsewhere.body.detail).toContain('on another machine');
    const direct = await run(['bootstrap', '--yes', '--at', `localhost:${portOf(other)}`], {
      MERGANSER_SECRET: SECRET,
    });
    expect(direct).toMatchObject({ code: 0, err: '' });
  });

  it('names the help of a command in a group', async () => {
    expect((await run(['token', 'rotate', 'web', '--foo'])).err).toContain('See merganser token rotate --help.');
  });
});
