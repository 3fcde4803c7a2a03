/** The programs of users. Each is a simulated process, with the real SDK or a Redis connection. */
import type { MerganserError } from '../../src/base/error.js';
import type { ConnectOptions, Database } from '../../src/client/index.js';
import { CheckFailed } from '../../src/testing/simulator/check-failed.js';
import { type Reply, replyAt, requestOf } from '../../test/node/frontends/redis/resp.js';
import { newOwner, type Owner } from './environment/event-loop.js';
import { ANY_NODE, PORT } from './environment/network.js';
import type { TcpSocket } from './environment/sockets.js';
import { type Excuse, excuse } from './excuses.js';
import { hasCode, urlOf, type World } from './world.js';

const REDIS_TIMEOUT_MS = 15_000;
const MAX_REDIRECTIONS = 5;
/** After a fault begins, clients work ten times as fast for this long, because most races lie there. */
const BUSY_MS = 400;

export class Client {
  readonly process: Owner;
  readonly #world: World;

  constructor(world: World, role: string) {
    this.#world = world;
    this.process = newOwner(`${role}-${world.clients.length + 1}`);
    this.process.isBrowser = world.random.chance(50);
    world.clients.push(this.process);
  }

  /** Every use of a connection must run in its process: here, or in `repeat`. */
  run<T>(work: () => Promise<T> | T): Promise<T> {
    return this.#world.loop.call(this.process, work);
  }

  /** Connects to one node, or else to whichever runs, as through a load balancer. */
  connect(options: ConnectOptions = {}, node = ANY_NODE): Promise<Database> {
    return this.run(() => this.#world.program.import('client/index.js').connect(urlOf(node), options));
  }

  /** Repeats a step until the faults end, with pauses of about `ms`. The checks wait for `finish`. */
  repeat(ms: number, step: () => Promise<unknown>, finish?: () => Promise<unknown>): void {
    const { loop, loops, onFault, random } = this.#world;
    let busyUntil = 0;
    let wake: (() => void) | undefined;
    onFault.add(() => {
      busyUntil = loop.now + BUSY_MS;
      if (wake !== undefined) loop.after(random.below(ms / 10), wake, this.process);
    });
    loops.running++;
    this.#world.runIn(this.process, async () => {
      for (; !this.#world.isHealed; loops.rounds++) {
        await step();
        const usualMs = loop.now < this.#world.quietUntil ? 20 * ms : 2 * ms;
        const pauseMs = random.below(loop.now < busyUntil ? ms / 5 : usualMs);
        await new Promise<void>((resolve) => void loop.after(pauseMs, (wake = resolve)));
      }
      await finish?.();
      loops.running--;
    });
  }
}

/** The longest pause between a client's attempts to connect (docs/reference/sdk.md). */
const MAX_BACKOFF_MS = 2_000;
/** The SDK's `heartbeat`, and half as long for the answer. */
const SILENCE_MS = 7_500;

/** How a write ends if its node, or one that it waits for, is out of reach. */
const INTERRUPTIONS = ['TIMEOUT', 'DISCONNECTED', 'NOT_READY', 'SHUTTING_DOWN', 'NO_DECIDER', 'OUTCOME_UNKNOWN'];

export type Outcome = 'done' | 'refused' | 'unknown';

/** What the SDK says about a write. */
export async function outcomeOf(world: World, what: string, write: Promise<unknown>): Promise<Outcome> {
  const from = world.loop.now;
  try {
    await write;
    world.say(what);
    return 'done';
  } catch (error) {
    if (!hasCode(error)) throw error;
    world.say(`${what}: ${error.code}${error.mayBeDone ? ', may be done' : ''}`);
    if (error.code === 'OUT_OF_MEMORY') world.noteTrial('write at a full node');
    if (!isExplained(world, what, error, from))
      throw new CheckFailed(`refuses: ${what}, for no reason: ${error.message}`);
    return error.mayBeDone ? 'unknown' : 'refused';
  }
}

/** The workloads judge the first codes themselves. workloads/service.ts is stricter about which node a fault has struck. */
function isExplained(world: World, what: string, { code, message }: MerganserError, from: number): boolean {
  const { incidents, plan } = world;
  const isExcused = (name: Excuse, applies: boolean): boolean =>
    excuse(world, name, `${what}, sent at ${from.toFixed(1)}`, applies);
  if (['INSUFFICIENT_RIGHTS', 'NOT_FOUND'].includes(code)) return true;
  if (code === 'OUT_OF_MEMORY') return isExcused('full', world.mayHaveBeenFull(from));
  // The node with the client's earlier write may have been lost long ago.
  if (code === 'WRITES_MISSING') return isExcused('interrupted write', world.faults.length > 0);
  // A machine that loses power closes no connection, so an idle client learns of it only from its heartbeat.
  const graceMs = code === 'TIMEOUT' && incidents.hasCrashSince(from - SILENCE_MS) ? SILENCE_MS : MAX_BACKOFF_MS;
  const isUnsettled = world.wasUnsettled({ from: from - graceMs, until: Infinity });
  const lacksCopies =
    (code === 'NO_SECOND_COPY' && plan.partitions > 1 && plan.copies === 1) ||
    ((code === 'TOO_FEW_REGIONS' || /^durable.* needs /.test(message)) &&
      (isUnsettled || world.faults.some((kind) => /leave|destroy|ambush/.test(kind))));
  if (isExcused('too few copies', lacksCopies)) return true;
  if (code === 'DISK_FAILED') return isExcused('failed disk', incidents.since(from, 'disk').length > 0);
  // A partition that was reset lacks the sessions, and waits a moment for them.
  const isReset = world.emptiedPartitions.size > 0 && incidents.since(from, 'crash').length > 0;
  if (isExcused('lost machine', isReset && message.includes('has not received this session yet'))) return true;
  const isSlow = code === 'TIMEOUT' && (plan.diskRate ?? plan.linkRate ?? plan.syncMs) !== undefined;
  if (isExcused('slow disk or link', isSlow)) return true;
  // An evicted process keeps its clients for a moment after its successor is ready.
  const isEvicted = code === 'DISCONNECTED' && world.evicted.size > 0 && incidents.since(from, 'handover').length > 0;

  return isExcused('interrupted write', isEvicted || (isUnsettled && INTERRUPTIONS.includes(code)));
}

/** Connects when it is used, follows `MOVED`, and repeats nothing else. */
export class RedisConnection {
  /** The node of the last connection. */
  node = '';
  readonly #world: World;
  readonly #chooseNode: () => string;
  readonly #port: number;
  #socket: TcpSocket | undefined;

  constructor(world: World, chooseNode: () => string, port = PORT) {
    this.#world = world;
    this.#chooseNode = chooseNode;
    this.#port = port;
  }

  /** Sends a pipeline. Returns fewer replies than commands if the connection ends first. */
  async send(...commands: string[]): Promise<Reply[]> {
    if (this.#socket?.destroyed !== false) this.#open(this.#chooseNode(), this.#port);
    for (let redirections = 0; ; redirections++) {
      const replies = await this.#exchange(this.#socket as TcpSocket, commands);
      this.#world.say(`${commands.join('; ').slice(0, 100)} at ${this.node}: ${replies.join('; ').slice(0, 200)}`);
      const [, node, port] = /^Error: MOVED \d+ (.*):(\d+)/.exec(String(replies[0])) ?? [];
      if (node === undefined || redirections === MAX_REDIRECTIONS) return replies;
      this.#open(node, Number(port));
    }
  }

  close(): void {
    this.#socket?.destroy();
  }

  #open(node: string, port: number): void {
    this.close();
    const socket = this.#world.network.connectRedis(node, port);
    this.#socket = socket.on('end', () => socket.destroy());
    this.node = node;
  }

  #exchange(socket: TcpSocket, commands: readonly string[]): Promise<Reply[]> {
    const { loop } = this.#world;
    const timeout = loop.after(REDIS_TIMEOUT_MS, () => socket.destroy());
    const replies: Reply[] = [];
    let unread = Buffer.alloc(0);
    socket.write(Buffer.concat(commands.map((command) => requestOf(command.split(' ')))));
    return new Promise((resolve) => {
      const end = (): void => {
        loop.cancel(timeout);
        socket.removeAllListeners('data').off('close', end);
        resolve(replies);
      };
      socket.on('close', end).on('data', (bytes: Buffer) => {
        unread = Buffer.concat([unread, bytes]);
        for (let next = replyAt(unread, 0); next !== undefined; next = replyAt(unread, 0)) {
          replies.push(next.reply);
          unread = unread.subarray(next.end);
        }
        if (replies.length >= commands.length) end();
      });
    });
  }
}
