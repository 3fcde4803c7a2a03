/**
 * Tests an application under faults: fast-check mixes its operations with cuts and crashes, and shrinks a failure. The
 * linked regions converge after each step, so the steps alone decide which writes are concurrent, and a seed repeats.
 */
import { randomInt } from 'node:crypto';
import { inspect } from 'node:util';
import type * as FastCheck from 'fast-check';
import { checkFunction, wrongArgument } from '../base/argument.js';
import { MerganserError } from '../base/error.js';
import { checkKnown } from '../base/known-options.js';
import type { Database } from '../client/index.js';
import { Interference, type Interrupt, type Surroundings } from './interference.js';
import { LawBroken } from './law-broken.js';
import { checkOptions, createTestCluster, type TestCluster, type TestClusterOptions } from './test-cluster.js';

export interface PropertyContext<State> {
  /** The client of `region`. */
  readonly db: Database;
  readonly region: string;
  readonly cluster: TestCluster;
  /** The result of `setup`. */
  readonly state: State;
}

export interface OperationWithInput<State, Input = unknown> {
  /** An arbitrary of fast-check, such as `fc.nat(5)`. */
  readonly input: { generate(...given: never[]): { readonly value: Input } } | object;
  run(context: PropertyContext<State>, input: Input): unknown;
}

export interface PropertyOptions<State, Inputs = Record<string, unknown>> extends TestClusterOptions {
  /** Prepares each new cluster, at its first region. */
  readonly setup?: (context: PropertyContext<undefined>) => State | Promise<State>;
  /** Releases what `setup` has opened, also after a failure, before the cluster closes. */
  readonly teardown?: (context: PropertyContext<State>) => unknown;
  /** An operation that throws fails the property, unless it was interrupted. */
  readonly operations: {
    readonly [Name in keyof Inputs]:
      | ((context: PropertyContext<State>) => unknown)
      | OperationWithInput<State, Inputs[Name]>;
  };
  /** Runs at each running region after each step. It fails by throwing, or by returning false. */
  readonly invariant?: (context: PropertyContext<State>) => unknown;
  /** Like `invariant`, but only at the end, when all regions have converged. */
  readonly eventually?: (context: PropertyContext<State>) => unknown;
  /** 'cut' and 'kill' by default, which come between operations. 'interrupt' strikes a write within one. */
  readonly faults?: readonly ('cut' | 'kill' | 'interrupt')[];
  /** The number of clusters; 20 by default. */
  readonly runs?: number;
  /** The most steps in each; 20 by default. */
  readonly steps?: number;
  readonly seed?: number;
}

type Step =
  | { readonly kind: 'cut' | 'kill' | 'recover'; readonly region: string }
  | {
      readonly kind: 'operation';
      readonly region: string;
      readonly name: string;
      readonly input: unknown;
      readonly interrupt?: Interrupt;
    };

const FAULTS = ['cut', 'kill', 'interrupt'] as const;
/** The write that an interrupt strikes. Most operations have few, and shrinking leads to none. */
const STRUCK_WRITES = [0, 0, 0, 0, 0, 0, 1, 1, 1, 1, 1, 1, 2, 2, 2, 3, 3, 4, 5, 6, 7, 8];
const KNOWN = {
  regions: true,
  oneWayMs: true,
  now: true,
  node: true,
  setup: true,
  teardown: true,
  operations: true,
  invariant: true,
  eventually: true,
  faults: true,
  runs: true,
  steps: true,
  seed: true,
};

/** Rejects with `LawBroken`, whose message has the shrunk steps and the seed. Errors: BAD_ARGUMENT, BAD_CONFIG. */
export async function checkProperty<State = undefined, Inputs = Record<string, unknown>>(
  given: PropertyOptions<State, Inputs>,
): Promise<void> {
  const options = given as PropertyOptions<State>;
  const {
    setup,
    teardown,
    operations,
    invariant,
    eventually,
    faults = ['cut', 'kill'],
    runs = 20,
    steps = 20,
    seed,
    ...ofCluster
  } = checkKnown(options, KNOWN);
  const fc = await loadFastCheck();
  if (teardown !== undefined) checkFunction('teardown', teardown);
  if (setup !== undefined) checkFunction('setup', setup);
  if (typeof (invariant ?? eventually) !== 'function') throw wrongArgument('invariant must be a function', invariant);
  for (const [name, n] of Object.entries({ runs, steps }))
    if (!Number.isSafeInteger(n) || n < 1) throw wrongArgument(`${name} must be a positive integer`, n);
  const step = arbitraryStep(fc, checkOptions(ofCluster).regions, operations, faults);
  const usedSeed = seed ?? fc.readConfigureGlobal()?.seed ?? announceSeed();
  // Shrinking keeps only candidates that fail, so the last failure is the smallest.
  const failures: unknown[] = [];
  const property = fc.asyncProperty(fc.array(step, { maxLength: steps, size: 'max' }), (chosen) =>
    runOnce(ofCluster, options, chosen).catch((error: unknown) => {
      if (!fc.PreconditionFailure.isFailure(error)) failures.push(error);
      throw error;
    }),
  );
  // Version 5 has turned the option `unbiased` into a plugin.
  const { unbiased } = fc as { unbiased?: () => unknown };
  const bias: object = unbiased === undefined ? { unbiased: true } : { plugins: [unbiased()] };
  await fc.assert(property, { numRuns: runs, seed: usedSeed, ...bias }).catch((error: unknown) => {
    if (failures.length === 0) throw error;
  });
  if (failures.length === 0) return;
  const error = failures.at(-1);
  if (!(error instanceof LawBroken)) throw error;
  throw new LawBroken(`${error.message}\nrepeat it with { seed: ${usedSeed} }`, { cause: error.cause });
}

function loadFastCheck(): Promise<typeof FastCheck> {
  return import('fast-check').catch((error: unknown) => {
    const message = /MODULE_NOT_FOUND/.test(String((error as { code?: string }).code))
      ? 'checkProperty needs fast-check: run npm install --save-dev fast-check'
      : `fast-check cannot be loaded (${String(error).split('\n')[0]}). Its version 5 needs a test runner that loads ES modules: run npm install --save-dev fast-check@4`;
    throw new MerganserError('BAD_CONFIG', message);
  });
}

/** A test that times out never gets the error with the seed. */
function announceSeed(): number {
  const seed = randomInt(2 ** 31);
  process.stderr.write(`checkProperty runs with { seed: ${seed} }\n`);
  return seed;
}

async function runOnce<State>(
  ofCluster: TestClusterOptions,
  options: PropertyOptions<State>,
  steps: readonly Step[],
): Promise<void> {
  const cluster = await createTestCluster(ofCluster);
  try {
    const region = cluster.regions[0] as string;
    const context = { cluster, region, db: cluster.client(region) };
    const state = (await options.setup?.({ ...context, state: undefined })) as State;
    const tearDown = async (): Promise<unknown> => options.teardown?.({ ...context, state });
    const run = new Run(cluster, options, state);
    await run.play(steps).then(tearDown, async (error: unknown) => {
      // A client may need its region to close in order. No error of that must hide the finding.
      if (options.teardown !== undefined) await Promise.allSettled([run.recover().then(tearDown, tearDown)]);
      throw error;
    });
  } finally {
    await cluster.close();
  }
}

function arbitraryStep<State>(
  fc: typeof FastCheck,
  regions: readonly string[],
  operations: PropertyOptions<State>['operations'] | undefined,
  faults: readonly (typeof FAULTS)[number][],
): FastCheck.Arbitrary<Step> {
  if (!Array.isArray(faults) || faults.some((kind) => !FAULTS.includes(kind)))
    throw wrongArgument("faults must be a list of 'cut', 'kill' and 'interrupt'", faults);
  const region = fc.constantFrom(...regions);
  const at = fc.nat(STRUCK_WRITES.length - 1).map((i) => STRUCK_WRITES[i] as number);
  const interrupt: object = faults.includes('interrupt') ? { interrupt: fc.record({ at, kills: fc.boolean() }) } : {};
  const calls = Object.entries(operations ?? {}).map(([name, operation]) => {
    if (
      typeof operation !== 'function' &&
      (typeof operation?.run !== 'function' || typeof operation.input !== 'object')
    )
      throw wrongArgument(`the operation ${name} must be a function, or { input, run }`, operation);
    const input =
      typeof operation === 'function' ? fc.constant(undefined) : (operation.input as FastCheck.Arbitrary<unknown>);
    return fc.record({ kind: fc.constant('operation' as const), region, name: fc.constant(name), input, ...interrupt });
  });
  if (calls.length === 0) throw wrongArgument('operations must name at least one function', operations);
  if (faults.length > 0 && regions.length < 2) throw wrongArgument('faults need at least two regions', regions);
  const others = [...faults.filter((kind) => kind !== 'interrupt'), 'recover' as const].map((kind) => ({
    weight: kind === 'cut' ? 4 : 1,
    arbitrary: fc.record({ kind: fc.constant(kind), region }),
  }));
  return fc.oneof({ weight: 10, arbitrary: fc.oneof(...calls) }, ...others);
}

/** One sequence of steps on a new cluster. */
class Run<State> implements Surroundings {
  readonly cluster: TestCluster;
  readonly #options: PropertyOptions<State>;
  readonly #state: State;
  readonly #lines: string[] = [];
  readonly #isolated = new Set<string>();
  /** One at a time, because regions without disks that fail together lose everything. */
  #killed: string | undefined;

  constructor(cluster: TestCluster, options: PropertyOptions<State>, state: State) {
    this.cluster = cluster;
    this.#options = options;
    this.#state = state;
  }

  async play(steps: readonly Step[]): Promise<void> {
    await this.#check('invariant');
    for (const step of [...steps, { kind: 'recover', region: '' } as const]) {
      await this.#take(step);
      await this.#check('invariant');
    }
    await this.#check('eventually');
  }

  /** Skips a step that is impossible now. */
  async #take(step: Step): Promise<void> {
    const { kind, region } = step;
    if (kind === 'recover') return this.recover();
    if (region === this.#killed) return;
    if (kind === 'operation') {
      const { name, input, interrupt } = step;
      const operation = this.#options.operations[name];
      this.#lines.push(
        `${region}: ${name}(${input === undefined ? '' : inspect(input, { breakLength: Infinity, depth: null })})`,
      );
      await this.#call(name, region, (context) =>
        new Interference(this, interrupt).during(() =>
          typeof operation === 'function' ? operation(context) : operation?.run(context, input),
        ),
      );
    } else if (kind === 'cut' && !this.#isolated.has(region)) {
      this.#lines.push(`cut off ${region}`);
      this.#isolated.add(region);
      this.cluster.cut(region);
    } else if (kind === 'kill' && this.#killed === undefined) {
      this.#lines.push(`kill ${region}`);
      this.#killed = region;
      await this.cluster.kill(region);
    }
  }

  async recover(): Promise<void> {
    if (this.#isolated.size > 0) this.#lines.push('heal');
    this.#isolated.clear();
    this.cluster.heal();
    if (this.#killed === undefined) return;
    this.#lines.push(`restart ${this.#killed}`);
    await this.cluster.restart(this.#killed);
    this.#killed = undefined;
  }

  sideOf(region: string): string[] {
    return this.#isolated.has(region) ? [region] : this.cluster.running.filter((one) => !this.#isolated.has(one));
  }

  async crash(region: string): Promise<void> {
    await this.cluster.kill(region);
    await this.recover();
    await this.cluster.restart(region);
    await this.cluster.converged();
  }

  note(text: string): void {
    this.#lines.push(`${this.#lines.pop()}, ${text}`);
  }

  async #check(name: 'invariant' | 'eventually'): Promise<void> {
    const firsts = this.cluster.running.filter((region) => this.sideOf(region)[0] === region);
    await Promise.all(firsts.map((region) => this.cluster.converged(...this.sideOf(region))));
    for (const region of this.cluster.running)
      if ((await this.#call(name, region, this.#options[name])) === false) this.#fail(`${name} is false in ${region}`);
  }

  async #call(name: string, region: string, work?: (context: PropertyContext<State>) => unknown): Promise<unknown> {
    try {
      return await work?.({ cluster: this.cluster, region, db: this.cluster.client(region), state: this.#state });
    } catch (error) {
      return this.#fail(`${name} throws in ${region} (${String(error)})`, error);
    }
  }

  #fail(finding: string, cause?: unknown): never {
    const steps = this.#lines.map((line, i) => `\n  ${i + 1}. ${line}`).join('');
    throw new LawBroken(`${finding} ${steps === '' ? 'before any step' : `after these steps:${steps}`}`, { cause });
  }
}
