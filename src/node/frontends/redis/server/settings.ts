/**
 * The settings that CONFIG GET shows and CONFIG SET accepts. Many programs for Redis set some when they start, so a
 * node also accepts settings that mean nothing here. There are these kinds; all other names are refused:
 *
 * - `NOTIFICATIONS` applies to all nodes.
 * - `maxmemory` and `POLICY` apply to the region (memory-settings.ts).
 * - The other `#numbers` apply to this node until it stops.
 * - `WITHOUT_EFFECT` concern Redis' memory layout and background work. They are stored, but change nothing.
 * - `FIXED` describe how every node behaves. Only the present value is accepted.
 */
import { DATABASES } from '../../../../base/databases.js';
import { MAX_COMMANDS, type SlowLog } from '../../../service/slow-log.js';
import { Glob } from '../keys/glob.js';
import type { KeyEvents } from '../pubsub/key-events.js';
import { RedisError } from '../resp/redis-error.js';
import { integerIn } from '../resp/request.js';
import { EVICTION_POLICIES, type EvictionPolicy } from '../../../memory/eviction-policy.js';
import type { MemorySettings } from './memory-settings.js';

/** Settings without effect, with the defaults of Redis. */
const WITHOUT_EFFECT: Readonly<Record<string, string>> = {
  'active-expire-effort': '1',
  activedefrag: 'no',
  'client-query-buffer-limit': '1073741824',
  'hash-max-listpack-entries': '512',
  'hash-max-listpack-value': '64',
  'hash-max-ziplist-entries': '512',
  'hash-max-ziplist-value': '64',
  hz: '10',
  'latency-monitor-threshold': '0',
  'lazyfree-lazy-eviction': 'no',
  'lazyfree-lazy-expire': 'no',
  'lazyfree-lazy-server-del': 'no',
  'lazyfree-lazy-user-del': 'no',
  'lazyfree-lazy-user-flush': 'no',
  'list-compress-depth': '0',
  'list-max-listpack-size': '-2',
  'list-max-ziplist-size': '-2',
  loglevel: 'notice',
  'maxmemory-samples': '5',
  'set-max-intset-entries': '512',
  'set-max-listpack-entries': '128',
  'set-max-listpack-value': '64',
  'stream-node-max-bytes': '4096',
  'stream-node-max-entries': '100',
  'zset-max-listpack-entries': '128',
  'zset-max-listpack-value': '64',
  'zset-max-ziplist-entries': '128',
  'zset-max-ziplist-value': '64',
};

const FIXED: Readonly<Record<string, string>> = {
  appendonly: 'no',
  databases: `${DATABASES}`,
  'proto-max-bulk-len': '16777216',
  save: '',
  'slowlog-max-len': `${MAX_COMMANDS}`,
  timeout: '0',
};

const POLICY = 'maxmemory-policy';

/** Selects the messages about changed keys. */
const NOTIFICATIONS = 'notify-keyspace-events';
/** A size such as `100mb`. The units without `b` are powers of 1,000. */
const SIZE = /^(?<count>\d{1,15})(?:b|(?<unit>[kmg])(?<binary>b)?)?$/i;

/** A setting whose value is a number. */
interface NumberSetting {
  /** Describes the valid values. */
  readonly form: string;
  /** Undefined for an invalid text. */
  readonly parse: (text: string) => number | undefined;
  readonly get: () => number;
  readonly set: (n: number) => void;
}

export class Settings {
  readonly memory: MemorySettings;
  /** Other clients receive BUSY after a script has run for this long; 0: never. */
  busyAfterMs = 5000;
  readonly #values = new Map(Object.entries({ ...FIXED, ...WITHOUT_EFFECT }));
  readonly #numbers: ReadonlyMap<string, NumberSetting>;
  readonly #keyEvents: KeyEvents;

  constructor(keyEvents: KeyEvents, slowLog: SlowLog, memory: MemorySettings) {
    this.memory = memory;
    this.#keyEvents = keyEvents;
    const busyAfter: NumberSetting = {
      form: 'a number of milliseconds, 0 or more',
      parse: countIn,
      get: () => this.busyAfterMs,
      set: (ms) => (this.busyAfterMs = ms),
    };
    const numbers: Record<string, NumberSetting> = {
      'busy-reply-threshold': busyAfter,
      'lua-time-limit': busyAfter,
      maxmemory: {
        form: 'a memory value',
        parse: bytesIn,
        get: () => memory.maxMemory,
        set: (bytes) => memory.change('redisMaxmemory', bytes),
      },
      'slowlog-log-slower-than': {
        form: 'a number of microseconds, 0 or more',
        parse: countIn,
        get: () => Math.round(slowLog.thresholdMs * 1000),
        set: (microseconds) => (slowLog.thresholdMs = microseconds / 1000),
      },
    };
    this.#numbers = new Map(Object.entries(numbers));
  }

  /** The settings whose names match a pattern. */
  matching(pattern: string): (readonly [name: string, value: string])[] {
    const glob = new Glob(pattern);
    const notifications = [NOTIFICATIONS, this.#keyEvents.setting] as const;
    const numbers = Array.from(this.#numbers, ([name, { get }]) => [name, `${get()}`] as const);
    const policy = [POLICY, this.memory.policy] as const;
    return [...this.#values, policy, notifications, ...numbers].filter(([name]) => glob.matches(name));
  }

  /** Changes all of these settings, or none. Errors: ERR. */
  change(wanted: ReadonlyMap<string, string>): void {
    for (const [name, value] of wanted) this.#check(name, value);
    // This setting comes first, because its setter can still throw.
    const notifications = wanted.get(NOTIFICATIONS);
    if (notifications !== undefined) this.#keyEvents.setting = notifications;
    for (const [name, value] of wanted) {
      const number = this.#numbers.get(name);
      if (number !== undefined) number.set(number.parse(value) as number);
      else if (name === POLICY) this.memory.change('maxmemoryPolicy', policyIn(value) as EvictionPolicy);
      else if (name !== NOTIFICATIONS) this.#values.set(name, value);
    }
  }

  /** Errors: ERR. */
  #check(name: string, value: string): void {
    if (name === NOTIFICATIONS || (name === POLICY && policyIn(value) !== undefined)) return;
    if (name === POLICY)
      throw refusal(name, 'argument must be a policy such as noeviction, allkeys-lru or volatile-lru');
    const number = this.#numbers.get(name);
    if (number !== undefined) {
      if (number.parse(value) === undefined) throw refusal(name, `argument must be ${number.form}`);
      return;
    }
    const present = this.#values.get(name);
    if (present === undefined)
      throw new RedisError(`ERR Unknown option or number of arguments for CONFIG SET - '${name}'`);
    if (value !== present && Object.hasOwn(FIXED, name))
      throw refusal(
        name,
        'a node has no such setting that can change while it runs; see the options of merganser start',
      );
  }
}

function policyIn(text: string): EvictionPolicy | undefined {
  return EVICTION_POLICIES.find((policy) => policy === text.toLowerCase());
}

function countIn(text: string): number | undefined {
  const n = integerIn(text);
  return n === undefined || n < 0 ? undefined : Number(n);
}

function bytesIn(text: string): number | undefined {
  const { count, unit, binary } = SIZE.exec(text)?.groups ?? {};
  if (count === undefined) return undefined;
  const power = unit === undefined ? 0 : 1 + 'kmg'.indexOf(unit.toLowerCase());
  return Number(count) * (binary === undefined ? 1000 : 1024) ** power;
}

function refusal(name: string, reason: string): RedisError {
  return new RedisError(`ERR CONFIG SET failed (possibly related to argument '${name}') - ${reason}`);
}
