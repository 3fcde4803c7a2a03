import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Estimates, exactOf, misestimates } from '../../examples/call-centre/estimates.js';
import { parseCalls } from '../../examples/call-centre/record.js';
import { syntheticLines } from '../../examples/call-centre/synthetic.js';
import { truthOf } from '../../examples/call-centre/truth.js';
import { extent } from '../../property-tests/runs.js';

const COMMAND = fileURLToPath(new URL('../../examples/call-centre/replay.ts', import.meta.url));

interface Ended {
  readonly status: number | null;
  readonly out: string;
  readonly err: string;
}

async function replay(...args: string[]): Promise<Ended> {
  const child = spawn(process.execPath, ['--import', 'tsx', COMMAND, ...args], { stdio: ['ignore', 'pipe', 'pipe'] });
  onTestFinished(() => void child.kill());
  let [out, err] = ['', ''];
  child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (err += text));
  const [status] = (await once(child, 'close')) as [number | null];
  return { status, out, err };
}

describe('the replay', () => {
  it(
    'shows the correct figures in three regions although links are cut and one region is killed',
    { timeout: 300_000 },
    async () => {
      const { status, out, err } = await replay('--synthetic', '--seed', '21', '--cut', '--kill', '--json');
      expect(err).toBe('');
      expect(status).toBe(0);
      const told = JSON.parse(out) as Record<string, unknown>;
      const truth = truthOf(parseCalls(syntheticLines({ seed: 21 }), 'the day'));
      for (const region of ['us', 'eu', 'ap']) expect(told[region]).toEqual(truth);
      expect(told['gauges']).toEqual(
        Object.fromEntries(['us', 'eu', 'ap'].map((region) => [region, { calls_in_queue: 0, agents_busy: 0 }])),
      );
      const estimates = told['estimates'] as Record<string, Estimates>;
      const exact = exactOf(parseCalls(syntheticLines({ seed: 21 }), 'the day'));
      expect(Object.keys(estimates)).toEqual(['us', 'eu', 'ap']);
      for (const estimate of Object.values(estimates)) expect(misestimates(estimate, exact)).toEqual([]);
      expect(told['operations']).toBeGreaterThan(10 * truth.calls);
      expect(told['converged_ms']).toBeTypeOf('number');
      expect(told['seconds']).toBeTypeOf('number');
      expect(told['killed']).toMatchObject({ region: 'eu' });
    },
  );

  it(
    'shows the correct figures with partitions and ids, while nodes join, leave and die',
    { timeout: 300_000 },
    async () => {
      const sizes = ['--nodes', `${extent(2, 3)}`, '--partitions', `${extent(4, 64)}`];
      const { status, out, err } = await replay('--synthetic', '--scale', '0.2', ...sizes, '--redeliver', '--json');
      expect([status, err]).toEqual([0, '']);
      const truth = truthOf(parseCalls(syntheticLines({ seed: 1, scale: 0.2 }), 'the day'));
      expect(JSON.parse(out)).toMatchObject({ us: truth, eu: truth, ap: truth });
      expect(out.match(/JOIN|LEAVE|KILL/g)).toHaveLength(9);
    },
  );

  const outages = [
    { event: 'all regions were killed at the same moment', flag: '--kill-all', seed: 21, scale: 1, region: 'all' },
    { event: 'a region was down for the second half', flag: '--outage', seed: 1, scale: 0.2, region: 'eu' },
  ];

  it.each(extent([], outages))(
    'shows the correct figures after $event',
    { timeout: 300_000 },
    async ({ flag, seed, scale, region }) => {
      const { status, out, err } = await replay(
        '--synthetic',
        '--seed',
        `${seed}`,
        '--scale',
        `${scale}`,
        flag,
        '--json',
      );
      expect([status, err]).toEqual([0, '']);
      const told = JSON.parse(out) as Record<string, unknown>;
      const truth = truthOf(parseCalls(syntheticLines({ seed, scale }), 'the day'));
      expect([told['us'], told['eu'], told['ap']]).toEqual([truth, truth, truth]);
      expect(told['killed']).toMatchObject({ region });
    },
  );

  it('reports an invalid command line or file in one line', async () => {
    expect(await replay('--rate', 'fast', '--synthetic')).toMatchObject({
      status: 2,
      err: 'replay: --rate is a number above 0 and up to 1000000, not fast (see --help)\n',
    });
    expect(await replay('/nowhere/calls.txt')).toMatchObject({
      status: 1,
      out: '',
      err: 'replay: CALL_FILE_UNREADABLE: /nowhere/calls.txt cannot be read: there is no such file\n',
    });
    expect((await replay('--help')).out).toContain('--synthetic');
  });
});
