/**
 * Falsifies the result of one call, between a workload and the product: of the SDK, of an embedded store, or of a Redis
 * connection. The cluster stays right, so whatever a check then finds is the forgery.
 */
import type { World } from '../world.js';

/** The methods that return a handle of a key. */
const HANDLES = ['bounded', 'collection', 'counter', 'gauge', 'presence', 'register'];
const METHODS = ['backup', 'changes', 'close', 'delete', 'transaction'];

// oxlint-disable-next-line typescript/no-explicit-any -- one forgery serves methods with different signatures
type Untyped = any;

export interface Call {
  /** Such as `db.counter.increment billed/a`. It begins with `db`, `tx`, `store`, `node` or `redis`. */
  readonly text: string;
  readonly target: Untyped;
  readonly args: readonly Untyped[];
  /** The options of the call, or else of its transaction. */
  readonly options: Record<string, Untyped>;
  /** Makes the real call. */
  readonly run: (...args: unknown[]) => Untyped;
  /** Reports that the result has stayed right, so that a later call is falsified instead. */
  readonly spare: () => void;
  /** Lets the later deliveries of this write's id get lost too. */
  readonly loseDuplicates: () => void;
}

export interface Forgery {
  readonly of: RegExp;
  readonly if?: (call: Call) => boolean;
  /** Replaces the call. */
  readonly by: (call: Call) => unknown;
  /** Whether all matching calls are falsified, and not only the first. */
  readonly repeats?: boolean;
}

export class Forger {
  isArmed = false;
  hasForged = false;
  readonly #forgery: Forgery | undefined;
  readonly #sentIds = new Set<string>();
  readonly #lostIds = new Set<string>();

  constructor(forgery: Forgery | undefined) {
    this.#forgery = forgery;
  }

  /** Falsifies the next matching call, and lets its effect reach all nodes and disks. */
  async forge(world: World, calmMs: number): Promise<void> {
    this.isArmed = true;
    do {
      await world.eventually('forged', () => (this.hasForged ? undefined : 'no call has matched'));
      await world.loop.pass(calmMs);
    } while (!this.hasForged);
  }

  /** Changes the object itself, because workloads find stores through their nodes. */
  intercept<T extends object>(name: string, root: T, outer: object = {}): T {
    for (const method of [...HANDLES, ...METHODS]) {
      const real = Reflect.get(root, method) as Function | undefined;
      if (typeof real !== 'function') continue;
      const replacement = (...args: Untyped[]): unknown => {
        if (HANDLES.includes(method))
          return this.#handle(`${name}.${method}`, args[0], real.apply(root, args) as object, outer);
        if (method === 'transaction' && name === 'db') return this.#transaction(root, real, args);
        return this.call(`${name}.${method} ${typeof args[0] === 'string' ? args[0] : ''}`, root, real, args, outer);
      };
      Object.defineProperty(root, method, { value: replacement, configurable: true });
    }
    return root;
  }

  call(text: string, target: object, real: Function, args: readonly Untyped[], outer: object = {}): unknown {
    const last = args.length > 1 ? args.at(-1) : undefined;
    const options = { ...outer, ...(typeof last === 'object' && last) };
    const run = (...others: unknown[]): unknown => real.apply(target, others);
    if (this.#lostIds.has(options.id)) return Promise.resolve();
    // Another delivery of the same write would make the result right.
    const isFirst = !this.#sentIds.has(options.id);
    if (options.id !== undefined) this.#sentIds.add(options.id);
    const forgery = this.#forgery;
    const isDue = forgery !== undefined && this.isArmed && (!this.hasForged || forgery.repeats === true);
    if (!isDue || !isFirst || !forgery.of.test(text)) return run(...args);
    const hadForged = this.hasForged;
    const spare = (): void => void (this.hasForged = hadForged);
    const loseDuplicates = (): void => void (options.id !== undefined && this.#lostIds.add(options.id));
    const call = { text, target, args, options, run, spare, loseDuplicates };
    if (forgery.if?.(call) === false) return run(...args);
    this.hasForged = true;
    return forgery.by(call);
  }

  #handle(name: string, key: string, handle: object, outer: object): object {
    const get = (_: object, method: string | symbol): unknown => {
      const real: unknown = Reflect.get(handle, method);
      if (typeof real !== 'function') return real;
      return (...args: unknown[]) => this.call(`${name}.${String(method)} ${key}`, handle, real, args, outer);
    };
    return new Proxy(handle, { get });
  }

  /** A forgery within a refused transaction has no effect. */
  #transaction(db: object, real: Function, [work, options = {}]: Untyped[]): unknown {
    const hadForged = this.hasForged;
    const { id, ...rest } = options;
    const inner = (tx: object): unknown => work(this.intercept('tx', tx, { ...rest, transaction: id }));
    const result = this.call('db.transaction', db, real, [inner, options]) as Promise<unknown>;
    if (this.hasForged && !hadForged) result.catch(() => (this.hasForged = false));
    return result;
  }
}
