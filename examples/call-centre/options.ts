/** Parses the command line of the replay. Errors name the option. */
import { parseArgs } from 'node:util';
import { REGIONS } from './record.js';
import type { Region } from './record.js';

export const HELP = `usage: npm run --silent replay -- FILE [options]
       npm run --silent replay -- --synthetic [options]

Replays a file of telephone calls (.txt or .txt.gz, see examples/call-centre/README.md) into three regions. Each region
is a process; the links between them have realistic delays. At the end, the content of all regions is compared.

  --cut           cut and heal links during the replay
  --kill          kill one region (SIGKILL) during the replay, and restart it without data
  --kill-all      kill all regions at the same moment, and restart them with the data on their disks
  --outage        keep one region down for the second half, while another one takes its calls; it returns with its disk
  --redeliver     deliver a tenth of the calls to a second region too, under the same ids
  --victim REGION the region to kill: us, eu or ap (default eu)
  --nodes N       run N nodes per region, with partitions; in each region one joins, one leaves and one is killed
  --partitions N  the number of partitions for --nodes (default 64)
  --json          print only one JSON object
  --rate N        start at most N calls per second (default: unlimited)
  --synthetic     replay a generated day instead of a file
  --seed N        seed of the generated day (default 1)
  --scale N       multiplies the number of calls of the generated day (default 1)
  --save FILE     only write the generated day to FILE, in the format of call files
  --help          print this

exit status: 0 all regions are equal and match the file; 1 they differ, or the replay failed;
             2 the command line is wrong`;

export interface Options {
  readonly help: boolean;
  readonly file: string | undefined;
  readonly cut: boolean;
  readonly kill: boolean;
  readonly killAll: boolean;
  readonly outage: boolean;
  readonly redeliver: boolean;
  readonly victim: Region;
  readonly nodes: number;
  readonly partitions: number;
  readonly json: boolean;
  readonly rate: number | undefined;
  readonly seed: number;
  readonly scale: number;
  readonly save: string | undefined;
}

/** A wrong command line. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
}

export function readOptions(argv: readonly string[]): Options {
  const { values, positionals } = parse(argv);
  const synthetic = values.synthetic === true || values.save !== undefined;
  if (values.help !== true) {
    if (positionals.length > 1) throw new UsageError(`one file is expected, not ${positionals.length}`);
    if (synthetic && positionals.length > 0) throw new UsageError('give either FILE or --synthetic, not both');
    if (!synthetic && positionals.length === 0) throw new UsageError('FILE or --synthetic is missing');
  }
  if (!synthetic && (values.seed !== undefined || values.scale !== undefined)) {
    throw new UsageError('--seed and --scale belong to --synthetic');
  }
  if (values.kill === true && values['kill-all'] === true) throw new UsageError('give either --kill or --kill-all');
  const nodes = whole('--nodes', values.nodes ?? '1');
  const partitions = whole('--partitions', values.partitions ?? '64');
  if (nodes < 1 || nodes > 9) throw new UsageError(`--nodes is a number from 1 to 9, not ${nodes}`);
  if (partitions < 2) throw new UsageError(`--partitions is at least 2, not ${partitions}`);
  if (nodes === 1 && values.partitions !== undefined) throw new UsageError('--partitions belongs to --nodes');
  if (nodes > 1 && (values.kill === true || values['kill-all'] === true))
    throw new UsageError('--nodes kills nodes by itself; leave out --kill and --kill-all');
  if (values.outage === true && (nodes > 1 || values.kill === true || values['kill-all'] === true))
    throw new UsageError('--outage cannot be combined with --nodes, --kill or --kill-all');
  return {
    nodes,
    partitions,
    help: values.help === true,
    file: positionals[0],
    cut: values.cut === true,
    kill: values.kill === true,
    killAll: values['kill-all'] === true,
    outage: values.outage === true,
    redeliver: values.redeliver === true,
    victim: regionOf(values.victim ?? 'eu'),
    json: values.json === true,
    rate: values.rate === undefined ? undefined : positive('--rate', values.rate),
    seed: values.seed === undefined ? 1 : whole('--seed', values.seed),
    scale: values.scale === undefined ? 1 : positive('--scale', values.scale),
    save: values.save,
  };
}

function parse(argv: readonly string[]) {
  try {
    return parseArgs({
      args: [...argv],
      allowPositionals: true,
      options: {
        cut: { type: 'boolean' },
        kill: { type: 'boolean' },
        'kill-all': { type: 'boolean' },
        outage: { type: 'boolean' },
        redeliver: { type: 'boolean' },
        victim: { type: 'string' },
        nodes: { type: 'string' },
        partitions: { type: 'string' },
        json: { type: 'boolean' },
        rate: { type: 'string' },
        synthetic: { type: 'boolean' },
        seed: { type: 'string' },
        scale: { type: 'string' },
        save: { type: 'string' },
        help: { type: 'boolean', short: 'h' },
      },
    });
  } catch (error) {
    // The further sentences explain how to pass an argument that begins with a dash.
    throw new UsageError((error instanceof Error ? error.message : String(error)).split('. ')[0] ?? '');
  }
}

function regionOf(text: string): Region {
  const region = REGIONS.find((name) => name === text);
  if (region === undefined) throw new UsageError(`--victim is one of ${REGIONS.join(', ')}, not ${text}`);
  return region;
}

function positive(option: string, text: string): number {
  const n = Number(text);
  if (!(n > 0 && n <= 1e6)) throw new UsageError(`${option} is a number above 0 and up to 1000000, not ${text}`);
  return n;
}

function whole(option: string, text: string): number {
  if (!/^\d{1,9}$/.test(text)) throw new UsageError(`${option} is a whole number of up to 9 digits, not ${text}`);
  return Number(text);
}
