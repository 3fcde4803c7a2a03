// Runs Kamailio as a switch, and SIPp as its phones, all on loopback.
import { spawn, spawnSync } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';

const HOST = '127.0.0.1';
const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin` };
/** A program binds its port only some time after it has got it, and until then the system may offer that port again. */
const givenPorts = new Set();

export function areProgramsInstalled() {
  return ['kamailio', 'sipp'].every((program) => spawnSync(program, ['-v'], { env }).error === undefined);
}

async function freeUdpPort() {
  const socket = createSocket('udp4').bind(0, HOST);
  await once(socket, 'listening');
  const { port } = socket.address();
  await once(socket.close(), 'close');
  if (givenPorts.has(port)) return await freeUdpPort();
  givenPorts.add(port);
  return port;
}

/** `near` and `far` are the ports of two nodes. `log` gets each line of the programs' errors. */
export async function startSwitch({ id, region, near, far, leaseMs = 25_000, log = console.error }) {
  const [port, desk] = [await freeUdpPort(), await freeUdpPort()];
  const folder = mkdtempSync(join(tmpdir(), 'kamailio-'));
  const running = new Set();
  // Each program leads a process group, so that `kill` reaches its workers.
  function run(program, words, output = 'ignore') {
    const stdio = ['ignore', output, 'pipe'];
    const child = spawn(program, words.map(String), { cwd: folder, detached: true, env, stdio });
    createInterface(child.stderr).on('line', log);
    running.add(child.on('exit', () => running.delete(child)));
    return child;
  }
  function sipp(scenario, words, output) {
    const local = ['-nostdin', '-bind_local', '-i', HOST, '-ci', HOST, '-mi', HOST];
    // On a busy machine, retransmissions arrive out of order. Like a phone, SIPp should ignore them.
    const patient = ['-default_behaviors', 'all,-abortunexp'];
    return run('sipp', ['-sf', join(import.meta.dirname, `${scenario}.xml`), ...local, ...patient, ...words], output);
  }
  /** Resolves with the number of successes that SIPp has counted. */
  async function play(scenario, words) {
    const { stdout } = sipp(scenario, [`${HOST}:${port}`, '-p', await freeUdpPort(), ...words], 'pipe');
    return Number([...(await text(stdout)).matchAll(/Successful call *\|.*\| *(\d+)/g)].at(-1)?.[1] ?? 0);
  }
  const defines = Object.entries({
    SWITCH_ID: id,
    LEASE_NAME: `switch-${region}`,
    LEASE_MS: `${leaseMs}`,
    NEAR_NODE: `name=near;addr=${HOST};port=${near}`,
    FAR_NODE: `name=far;addr=${HOST};port=${far}`,
    LOCATION_URL: `redis://${HOST}:${near}/0`,
  }).flatMap(([name, value]) => ['-A', `${name}=${JSON.stringify(value)}`]);
  run('kamailio', [
    '-DD',
    '-f',
    join(import.meta.dirname, 'kamailio.cfg'),
    '-Y',
    folder,
    '-l',
    `udp:${HOST}:${port}`,
    ...defines,
  ]);
  sipp('agent', ['-p', desk]);
  return {
    register: (agents) => play('register', ['-s', `${region}-agent`, '-key', 'desk', desk, '-m', agents]),
    call: ({ account, calls, perSecond, talkMs }) =>
      play('caller', [
        '-s',
        `${region}-agent1`,
        '-key',
        'account',
        account,
        '-m',
        calls,
        '-r',
        perSecond,
        '-d',
        talkMs,
      ]),
    kill() {
      for (const { pid } of running) process.kill(-pid, 'SIGKILL');
      running.clear();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
