/** From an empty folder to a service, and the certificates that clients and browsers get. */
import { execFile, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { connect } from 'node:tls';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { authorityCertificates, issueCertificate } from '../../src/node/access/authority.js';
import { ClusterSecret, newSecret } from '../../src/node/access/secret.js';
import { aClosedNode, SECRET } from '../node/access/credentials.js';
import { aFolder, aNode, urlOf } from '../node/nodes.js';
import { COMMAND, run } from './run.js';

const secret = new ClusterSecret([SECRET]);
const ADMIN = { MERGANSER_SECRET: SECRET };

async function certificateOf(node) {
  const socket = connect({ port: Number(new URL(node.url).port), host: '127.0.0.1', rejectUnauthorized: false });
  await once(socket, 'secureConnect');
  const pem = socket.getPeerX509Certificate().toString();
  socket.destroy();
  return pem;
}

it('a node keeps its certificate until the secret or the names change', async () => {
  const options = [{}, {}, { allowHosts: ['db.example'] }, { secret: newSecret() }];
  const [first, again, ...others] = await Promise.all(
    options.map(async (one) => certificateOf(await aClosedNode(one))),
  );
  expect(again).toBe(first);
  expect(new Set([first, ...others]).size).toBe(3);
});

it('the authority for browsers covers the members and the permitted ranges, and nothing else', async () => {
  const us = await aClosedNode({ region: 'us', allowHosts: ['dev'] });
  const eu = await aClosedNode({ region: 'eu', allowHosts: ['eu.example'], join: [us.url] });
  const folder = await aFolder();
  const ranges = ['10.1.0.0/20', 'fd00::/8', 'corp.example'].flatMap((range) => ['--permit', range]);
  await writeFile(`${folder}/ca`, (await run(['ca', '--browser', ...ranges, '--at', urlOf(eu)], ADMIN)).out);
  const isAccepted = (input) => spawnSync('openssl', ['verify', '-CAfile', `${folder}/ca`], { input }).status === 0;
  expect([isAccepted(await certificateOf(us)), isAccepted(await certificateOf(eu))]).toEqual([true, true]);
  const permitted = ['10.1.15.7', 'fd12::1', 'db.corp.example'];
  const accepted = [];
  for (const host of [...permitted, '10.1.16.1', '2001:db8::1', '::2', 'bank.example', 'bank.dev', 'x.eu.example'])
    if (isAccepted((await issueCertificate(secret, [host], Date.now())).cert)) accepted.push(host);
  expect(accepted).toEqual(permitted);
  for (const range of ['10.0.0.0/0', '10.0.0.0/33', '10.0.0', '*.example', ''])
    expect((await run(['ca', '--browser', '--permit', range], ADMIN)).err).toContain('takes a subnet');
});

/** A folder with programs that only record their calls, so that the machine stays unchanged. */
async function aMachine() {
  const folder = await aFolder();
  for (const name of ['systemctl', 'useradd', 'chown', 'runuser'])
    await writeFile(`${folder}/${name}`, `#!/bin/sh\necho "${name} $*" >> '${folder}/calls'\n`, { mode: 0o755 });
  const read = (file) => readFile(`${folder}/${file}`, 'utf8');
  return { folder, read, env: { PATH: `${folder}:${process.env.PATH}`, SYSTEMD_UNIT_PATH: folder } };
}

it('init and join install the service and write the authority, and only a terminal gets an invitation', async () => {
  // This node stands for the one that the service starts.
  const { port } = new URL((await aClosedNode()).url);
  const [first, second] = [await aMachine(), await aMachine()];
  await writeFile(`${first.folder}/secret`, SECRET, { mode: 0o600 });
  const init = `init --service --yes --listen 127.0.0.1:${port} --secret-file secret`;
  const inScript = await run(init.split(' '), first.env, first.folder);
  expect([inScript.code, inScript.out.includes('mgi_')]).toEqual([0, false]);
  const onTerminal = await promisify(execFile)(
    'script',
    ['-qec', `${process.execPath} ${COMMAND} ${init}`, '/dev/null'],
    {
      cwd: first.folder,
      env: first.env,
    },
  );
  const [line] = /join \S+ mgi_[\w-]+/.exec(onTerminal.stdout);
  expect(await run([...line.split(' '), '--region', 'eu', '--service'], second.env, second.folder)).toMatchObject({
    code: 0,
  });
  for (const { read } of [first, second]) {
    expect(await read('calls')).toContain('systemctl enable --now merganser');
    expect(await read('merganser-ca.crt')).toBe(await authorityCertificates(secret));
  }
});

it('join restarts a service that runs, and a repeated installation only asks for that', async () => {
  const node = await aClosedNode();
  const { env, folder, read } = await aMachine();
  await writeFile(`${folder}/secret`, SECRET, { mode: 0o600 });
  await run('init --service --listen 127.0.0.1:1 --secret-file secret'.split(' '), env, folder);
  expect((await run(['service', 'install'], env, folder)).out).toContain('merganser restart applies');
  expect(await read('calls')).not.toContain('systemctl restart');
  const [line] = /join \S+ mgi_[\w-]+/.exec((await run(['invite', '--at', urlOf(node)], ADMIN)).out);
  const joined = await run([...line.split(' '), '--region', 'eu', '--service', '--yes'], env, folder);
  expect(joined).toMatchObject({ code: 0 });
  expect(await read('calls')).toContain('systemctl restart merganser');
  // A start would wait for the old process, which may never become ready.
  expect((await read('calls')).match(/enable --now/g)).toHaveLength(1);
});

it('invite names the port of the node in its advice', async () => {
  const node = await aNode();
  expect((await run(['invite', '--at', urlOf(node)])).err).toContain(`--listen 0.0.0.0:${new URL(node.url).port}\n`);
});
