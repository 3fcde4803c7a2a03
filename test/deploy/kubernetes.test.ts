/** Installs the chart with Helm in the API server of Kubernetes, which checks all objects. No pod runs. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { mkdtemp, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { SERVER_OPTIONS } from '../../src/cli/settings/server-options.js';
import { readSettings } from '../../src/cli/settings/settings.js';
import { freePort } from '../processes/free-port.js';
import { blocksOf } from '../example-code.js';

const CHART = fileURLToPath(new URL('../../deploy/helm/merganser', import.meta.url));
const TOKEN = 'operator';
const processes: ChildProcess[] = [];
let server: string;

const execute = promisify(execFile);
const kubectl = async (...args: readonly string[]): Promise<string> => {
  const { stdout } = await execute('kubectl', [
    '--server',
    server,
    '--insecure-skip-tls-verify',
    '--token',
    TOKEN,
    ...args,
  ]);
  return stdout;
};
const helm = (...args: readonly string[]): Promise<{ stdout: string; stderr: string }> =>
  execute('helm', [...args, '--kube-apiserver', server, '--kube-insecure-skip-tls-verify', '--kube-token', TOKEN]);

beforeAll(async () => {
  const folder = await mkdtemp(join(tmpdir(), 'merganser-'));
  const ports: number[] = [];
  for (let i = 0; i < 3; i++) ports.push(await freePort(new Set(ports)));
  const [port, etcd, etcdPeers] = ports.map((free) => `127.0.0.1:${free}`) as [string, string, string];
  server = `https://${port}`;
  const { publicKey, privateKey } = generateKeyPairSync('rsa', {
    modulusLength: 2048,
    publicKeyEncoding: { type: 'spki', format: 'pem' },
    privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
  });
  await writeFile(join(folder, 'accounts.pub'), publicKey);
  await writeFile(join(folder, 'accounts.key'), privateKey);
  await writeFile(join(folder, 'tokens'), `${TOKEN},operator,operator,system:masters\n`);
  const start = (command: string, options: Readonly<Record<string, string>>): void => {
    const args = Object.entries(options).map(([name, value]) => `--${name}=${value}`);
    processes.push(spawn(command, args, { cwd: folder, stdio: 'ignore' }));
  };
  start('etcd', {
    'data-dir': 'etcd',
    'listen-client-urls': `http://${etcd}`,
    'advertise-client-urls': `http://${etcd}`,
    'listen-peer-urls': `http://${etcdPeers}`,
    'initial-advertise-peer-urls': `http://${etcdPeers}`,
    'initial-cluster': `default=http://${etcdPeers}`,
  });
  start('kube-apiserver', {
    'etcd-servers': `http://${etcd}`,
    'bind-address': '127.0.0.1',
    'advertise-address': '127.0.0.1',
    'secure-port': `${ports[0]}`,
    'cert-dir': 'certificates',
    'token-auth-file': 'tokens',
    'authorization-mode': 'RBAC',
    'service-cluster-ip-range': '10.0.0.0/24',
    'service-account-issuer': 'https://kubernetes',
    'service-account-key-file': 'accounts.pub',
    'service-account-signing-key-file': 'accounts.key',
  });
  await vi.waitFor(() => kubectl('get', '--raw', '/readyz'), { timeout: 120_000, interval: 200 });
  await kubectl('create', 'namespace', 'shop');
  await kubectl('label', 'namespace', 'shop', 'pod-security.kubernetes.io/warn=restricted');
});

afterAll(() => {
  for (const child of processes) child.kill('SIGKILL');
});

interface Environment {
  readonly name: string;
  readonly value?: string;
}

/** The environment of the node in the first pod, as Kubernetes sets it. */
async function environmentOf(release: string): Promise<Record<string, string>> {
  const path = 'jsonpath={.spec.template.spec.containers[0].env}';
  const list = await kubectl('--namespace', 'shop', 'get', 'statefulset', release, '--output', path);
  const node = `${release}-0`;
  const known: Readonly<Record<string, string>> = { POD_NAME: node, MERGANSER_SECRET: 's'.repeat(43) };
  const entries = (JSON.parse(list) as Environment[]).map(({ name, value = known[name] ?? '' }): [string, string] => [
    name,
    value.replaceAll('$(POD_NAME)', node),
  ]);
  return Object.fromEntries(entries);
}

it('the chart starts nodes that find each other, and pods that meet the restricted standard', async () => {
  const settings = ['--set', 'region=eu', '--set', 'settings.grace=20s', '--set', 'settings.ttl={session:=30m,x=1s}'];
  const join = ['--set', 'join={wss://us.example:7400}'];
  const { stdout, stderr } = await helm('install', 'db', CHART, '--namespace', 'shop', ...settings, ...join);
  expect([stdout, stderr]).toEqual([expect.stringContaining('3 nodes of the region eu are starting'), '']);
  const { node } = readSettings({}, await environmentOf('db-merganser'));
  const first = 'ws://db-merganser-0.db-merganser-nodes.shop.svc:7400/peer';
  expect(node).toMatchObject({
    node: 'eu-db-merganser-0',
    formerNode: 'db-merganser-0',
    region: 'eu',
    graceMs: 20_000,
    stopMs: 50_000,
    advertise: [first],
  });
  expect(node.ttl).toEqual({ 'session:': 1_800_000, x: 1000 });
  expect(node.join).toEqual(['wss://us.example:7400/peer', first, first.replace('-0', '-1')]);
});

it('with partitions and without volumes, the nodes have no data folder, and the notes ask for a confirmation', async () => {
  const settings = ['--set', 'partitions=64', '--set', 'persistence.enabled=false'];
  const { stdout } = await helm('install', 'cache', CHART, '--namespace', 'shop', ...settings);
  expect(stdout).toContain('merganser bootstrap --yes');
  const environment = { MERGANSER_DATA: '/data', ...(await environmentOf('cache-merganser')) };
  expect(readSettings({}, environment).node.data).toBeUndefined();
  expect(environment).toMatchObject({ TMPDIR: '/data' });
});

it('the values name the settings of a split', async () => {
  const [, flags] = /`(--set partitions.*)`/.exec((await helm('show', 'values', CHART)).stdout)!;
  await helm('install', 'split', CHART, '--namespace', 'shop');
  await helm('upgrade', 'split', CHART, '--namespace', 'shop', ...flags.split(' '));
  const { node } = readSettings({}, await environmentOf('split-merganser'));
  expect(node).toMatchObject({ partitions: 16, repartition: true });
});

it('with partitions and seeds in other regions, the notes say how to begin without them', async () => {
  const settings = ['--set', 'partitions=64', '--set', 'join={wss://us.example:7400}'];
  const { stdout } = await helm('install', 'first', CHART, '--dry-run=client', ...settings);
  expect(stdout).toContain('merganser bootstrap --yes');
});

it('a setting can use a variable of extraEnv, and extraEnv can override a setting', async () => {
  const extra = ['POD_IP', 'MERGANSER_GRACE'].map((name) => ({ name, value: '1' }));
  const { stdout } = await helm(
    'template',
    CHART,
    '--set',
    'settings.grace=2',
    '--set-json',
    `extraEnv=${JSON.stringify(extra)}`,
  );
  expect(
    stdout
      .match(/name: (?:POD_IP|MERGANSER_GRACE)\s+value: .*/g)
      .join()
      .replaceAll(/\s+|"/g, ''),
  ).toBe('name:POD_IPvalue:1,name:MERGANSER_GRACEvalue:2,name:MERGANSER_GRACEvalue:1');
});

it('an upgrade keeps the secret of the cluster', async () => {
  const secret = (): Promise<string> =>
    kubectl('--namespace', 'shop', 'get', 'secret', 'merganser', '--output', 'jsonpath={.data.secret}');
  await helm('install', 'merganser', CHART, '--namespace', 'shop');
  const before = await secret();
  expect(Buffer.from(before, 'base64').toString()).toMatch(/^mgs_\w{43}$/);
  await helm('upgrade', 'merganser', CHART, '--namespace', 'shop', '--set', 'replicas=4');
  expect(await secret()).toBe(before);
});

it('Helm finds nothing wrong in the chart, with the values of the documentation as well', async () => {
  const page = await readFile(new URL('../../docs/operate/operations.md', import.meta.url), 'utf8');
  const values = join(await mkdtemp(join(tmpdir(), 'merganser-')), 'values.yaml');
  await writeFile(values, /```yaml\n(region: .*?)```/s.exec(page)?.[1] ?? '');
  for (const more of [[], ['--values', values]])
    expect((await execute('helm', ['lint', '--strict', CHART, ...more])).stdout).toContain('0 chart(s) failed');
  const { stdout } = await execute('helm', ['template', 'db', CHART, '--values', values]);
  expect(stdout).toContain('value: "session:=30m"');
  expect(stdout).toContain('secretKeyRef: { name: "s3", key: objects-secret-key }');
  expect(stdout).not.toContain('kind: Secret\n');
});

it.each(SERVER_OPTIONS.filter(({ isSecret }) => isSecret))(
  'the chart refuses $name as plain text',
  async ({ name }) => {
    const rendered = execute('helm', ['template', 'db', CHART, '--set', `settings.${name}=text`]);
    await expect(rendered).rejects.toThrow('put it into a Secret');
  },
);

it('optional parts are accepted as well, and misspelt values are refused', async () => {
  const values = {
    secret: { existing: 'mine' },
    objectsSecret: 's3',
    persistence: { enabled: false },
    networkPolicy: { from: [{ podSelector: { matchLabels: { app: 'web' } } }] },
    podSpec: { nodeSelector: { disk: 'fast' }, imagePullSecrets: [{ name: 'registry' }] },
    settings: { advertise: 'none', 'no-compress': true },
    podLabels: { team: 'shop' },
    podAnnotations: { note: 'x' },
    service: { type: 'LoadBalancer', annotations: { a: 'b' } },
  };
  const flags = Object.entries(values).flatMap(([name, value]) => ['--set-json', `${name}=${JSON.stringify(value)}`]);
  expect((await helm('install', 'options', CHART, '--namespace', 'shop', ...flags)).stderr).toBe('');
  const { node } = readSettings({}, await environmentOf('options-merganser'));
  expect(node).toMatchObject({ advertise: [], compress: false });
  await expect(helm('install', 'wrong', CHART, '--namespace', 'shop', '--set', 'replica=3')).rejects.toThrow('replica');
});

it('upgrades keep the names of nodes that are called like their pods', async () => {
  await helm('install', 'early', CHART, '--namespace', 'shop', '--set', 'settings.node=$(POD_NAME)');
  await helm('upgrade', 'early', CHART, '--namespace', 'shop', '--set', 'replicas=4');
  expect(readSettings({}, await environmentOf('early-merganser')).node.node).toBe('early-merganser-0');
});

it('settings keep their values, and ports, probes and the network policy follow them', async () => {
  const ports = { listen: 7500, 's3-port': 9000, 'global-redis-port': 6380, 'primary-region': 'us', threads: 2 };
  const given = { ...ports, 'max-memory': 2e9, 'json-logs': false, 'no-tls': true, 'allow-host': ['db.example'] };
  await helm('install', 'ports', CHART, '--namespace', 'shop', '--set-json', `settings=${JSON.stringify(given)}`);
  expect(readSettings({}, await environmentOf('ports-merganser'))).toMatchObject({
    jsonLogs: false,
    node: {
      listen: { host: '::', port: 7500 },
      advertise: ['ws://ports-merganser-0.ports-merganser-nodes.shop.svc:7500/peer'],
      maxMemory: 2e9,
      allowHosts: expect.arrayContaining(['db.example', 'ports-merganser.shop.svc.cluster.local']),
    },
  });
  const read = (kind: string, path: string): Promise<string> =>
    kubectl('--namespace', 'shop', 'get', kind, 'ports-merganser', '--output', `jsonpath=${path}`);
  expect(await read('networkpolicy', '{..port}, {..endPort}')).toBe('6380 7500 9000, 6381 7501 9001');
  expect(await read('service', '{..port}')).toBe('7400 6380 9000');
  expect(await read('statefulset', '{..scheme} {..preStop.exec.command}')).toBe('HTTP HTTP HTTP ["sleep","5"]');
  expect(await read('statefulset', '{..startupProbe.httpGet.path} {..startupProbe.failureThreshold}')).toBe(
    '/readyz 10800',
  );
});

it("takes the manual's rules for JWTs, with further mounts and variables", async () => {
  const file = join(await mkdtemp(join(tmpdir(), 'merganser-')), 'values.yaml');
  await writeFile(
    file,
    blocksOf('docs/operate/operations.md', 'yaml').find((text) => text.includes('jwt-allow'))!,
  );
  await helm('install', 'login', CHART, '--namespace', 'shop', '--values', file, '--set', 'tls.existing=mine');
  const environment = await environmentOf('login-merganser');
  expect(environment.TZ).toBe('Europe/Berlin');
  expect(readSettings({}, environment).node.jwtAllow).toEqual([
    'read:stats/*',
    'read,write:agents/{sub}/*',
    'read,join:online',
  ]);
  const path = 'jsonpath={..secretName} {..mountPath} {..configMapRef.name}';
  expect(await kubectl('--namespace', 'shop', 'get', 'statefulset', 'login-merganser', '--output', path)).toBe(
    'mine login /data /tls /login proxy',
  );
  const render = (rule) => helm('template', CHART, '--set-json', `settings.jwt-allow=["${rule}"]`);
  expect((await render('[roles=boss]read,write:a')).stdout).toContain('[roles=boss]read,write:a');
  await expect(render('read,write:a,b')).rejects.toThrow('at its comma');
});

it('mounts the certificates of the user', async () => {
  await helm('install', 'own', CHART, '--namespace', 'shop', '--set', 'tls.existing=mine,tls.mutual=true');
  const { node } = readSettings({}, await environmentOf('own-merganser'));
  expect(node).toMatchObject({ tlsCert: '/tls/tls.crt', tlsKey: '/tls/tls.key', tlsCa: '/tls/ca.crt' });
  const path = 'jsonpath={..secretName} {..mountPath}';
  expect(await kubectl('--namespace', 'shop', 'get', 'statefulset', 'own-merganser', '--output', path)).toBe(
    'mine /data /tls',
  );
});
