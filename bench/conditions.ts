/** Compare-and-sets in three regions beside etcd, both with disks. Each client has its own key, and reads it before each write. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { connect } from '../src/client/index.js';
import { Mesh } from '../src/testing/real/mesh.js';
import { Cluster } from '../test/processes/cluster.js';
import { freePort } from '../test/processes/free-port.js';
import { type Benchmark, median } from './figure.js';

const REGIONS = ['us', 'eu', 'ap'] as const;
type Region = (typeof REGIONS)[number];
const ROUND_TRIP_MS = 70;
const ROUNDS = 30;
const CLIENTS = 64;
const LOAD_MS = 10_000;

interface Subject {
  /** Reads a key at the region's own node. Returns the write that depends on it. */
  prepare(region: Region, key: string): Promise<() => Promise<unknown>>;
  leader(): Promise<Region>;
  stop(): Promise<void>;
}

async function startMerganser(data: string): Promise<Subject> {
  const oneWayMs = (): number => ROUND_TRIP_MS / 2;
  const cluster = await Cluster.start({
    name: `conditions-${process.pid}`,
    regions: REGIONS,
    oneWayMs,
    data,
    died: console.error,
  });
  const clients = await Promise.all(REGIONS.map((region) => connect(cluster.region(region).url)));
  return {
    async prepare(region, key) {
      const db = clients[REGIONS.indexOf(region)] as (typeof clients)[number];
      const version = await db.version(key);
      return () => db.transaction((tx) => tx.register(key).set('value'), { if: { [key]: version } });
    },
    async leader() {
      const response = await fetch(`${cluster.region('us').url}/status`);
      const { decisions } = (await response.json()) as { decisions: { decider: string } };
      return decisions.decider.slice(0, 2) as Region;
    },
    async stop() {
      await Promise.all(clients.map((db) => db.close()));
      await cluster.stop();
    },
  };
}

interface EtcdAnswer {
  readonly kvs?: readonly { readonly mod_revision: string }[];
  readonly succeeded?: boolean;
  readonly leader?: string;
  readonly header: { readonly member_id: string };
}

async function startEtcd(data: string): Promise<Subject> {
  const mesh = new Mesh(REGIONS, () => ROUND_TRIP_MS / 2);
  const taken = new Set<number>();
  const members = [];
  for (const [i, name] of REGIONS.entries()) {
    for (let n = 0; n < 2; n++) taken.add(await freePort(taken));
    const [port, peerPort] = [...taken].slice(-2) as [number, number];
    const proxy = await mesh.portTo(REGIONS.at(i - 1) as Region, name, peerPort);
    const [url, peers, advertised] = [port, peerPort, proxy].map((one) => `http://127.0.0.1:${one}`);
    members.push({ name, url, peers, advertised });
  }
  const all = members.map(({ name, advertised }) => `${name}=${advertised}`).join();
  const processes = members.map(({ name, url, peers, advertised }) => {
    const flags = [
      `name=${name}`,
      `data-dir=${join(data, name)}`,
      `listen-client-urls=${url}`,
      `advertise-client-urls=${url}`,
    ];
    flags.push(`listen-peer-urls=${peers}`, `initial-advertise-peer-urls=${advertised}`, `initial-cluster=${all}`);
    return spawn(
      'etcd',
      flags.map((flag) => `--${flag}`),
      { stdio: 'ignore' },
    );
  });
  await Promise.all(processes.map((one) => once(one, 'spawn')));
  const urls = new Map(members.map(({ name, url }) => [name, url]));
  const call = async (region: Region, path: string, body: object = {}): Promise<EtcdAnswer> =>
    (
      await fetch(`${urls.get(region)}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })
    ).json() as Promise<EtcdAnswer>;
  const leader = async (): Promise<Region> => {
    for (;;) {
      const answers = await Promise.all(
        REGIONS.map((region) => call(region, 'maintenance/status').catch(() => undefined)),
      );
      const found = REGIONS.find(
        (_, i) => answers[i]?.leader !== undefined && answers[i].leader === answers[i].header.member_id,
      );
      if (found !== undefined && !answers.includes(undefined)) return found;
      await pause(200);
    }
  };
  await leader();
  return {
    async prepare(region, name) {
      const key = btoa(name);
      const { kvs: [{ mod_revision = '0' } = {}] = [] } = await call(region, 'kv/range', { key, serializable: true });
      const transaction = {
        compare: [{ key, target: 'MOD', mod_revision }],
        success: [{ request_put: { key, value: btoa('value') } }],
      };
      return async () => {
        if ((await call(region, 'kv/txn', transaction)).succeeded !== true) throw new Error('etcd has refused a write');
      };
    },
    leader,
    async stop() {
      await Promise.all(processes.filter((one) => one.kill('SIGKILL')).map((one) => once(one, 'exit')));
      await mesh.close();
    },
  };
}

async function roundTrips(subject: Subject, region: Region): Promise<number> {
  const times: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const write = await subject.prepare(region, `lone/${region}`);
    const began = performance.now();
    await write();
    times.push(performance.now() - began);
  }
  return median(times) / ROUND_TRIP_MS;
}

async function rate(subject: Subject): Promise<number> {
  const began = performance.now();
  let count = 0;
  const client = async (_: unknown, i: number): Promise<void> => {
    for (; performance.now() - began < LOAD_MS; count++)
      await (
        await subject.prepare(REGIONS[i % REGIONS.length] as Region, `key/${i}`)
      )();
  };
  await Promise.all(Array.from({ length: CLIENTS }, client));
  return (1000 * count) / (performance.now() - began);
}

async function measure(start: (data: string) => Promise<Subject>): Promise<Record<'near' | 'far' | 'rate', number>> {
  const data = await mkdtemp(join(tmpdir(), 'merganser-conditions-'));
  const subject = await start(data);
  try {
    await rate(subject);
    const leader = await subject.leader();
    const other = REGIONS.find((region) => region !== leader) as Region;
    return {
      near: await roundTrips(subject, leader),
      far: await roundTrips(subject, other),
      rate: await rate(subject),
    };
  } finally {
    await subject.stop();
    await rm(data, { recursive: true });
  }
}

export const conditions: Benchmark = {
  async run() {
    const [ours, etcd] = [await measure(startMerganser), await measure(startEtcd)];
    const unit = 'round trips';
    return [
      { name: "a compare-and-set in the decider's region", value: ours.near, unit, rivals: { etcd: etcd.near } },
      { name: 'a compare-and-set in another region', value: ours.far, unit, rivals: { etcd: etcd.far }, atMost: 2 },
      {
        name: `compare-and-sets of ${CLIENTS} clients`,
        value: ours.rate,
        unit: 'per second',
        rivals: { etcd: etcd.rate },
        atLeast: etcd.rate,
      },
    ];
  },
};
