/** The takes of one counter: what their callers got, and what the nodes have removed. */
import type { Database } from '../../../src/client/index.js';
import { namedVector } from '../../../src/store/replica/tokens/session-token.js';
import type { Program } from '../environment/program.js';
import type { Period } from '../incidents.js';
import { hasCode, type World } from '../world.js';
import { type Doubt, sumOfAmounts } from './doubts.js';

interface Take extends Period {
  readonly what: string;
  /** Undefined while no amount has arrived. */
  amount?: number;
}

interface Execution {
  readonly key: string;
  readonly at: number;
  readonly amount: number;
  readonly actor: string;
  /** The version vector of its store, before it. */
  readonly seen: Readonly<Record<string, number>>;
}

const executionsByWorld = new WeakMap<object, Execution[]>();
const observed = new WeakSet<object>();

/** Only the node knows the amount of a take whose answer is lost. Call it in the node's process. */
function observeTakes(program: Program): void {
  const { prototype } = program.import('store/data-types/handles/counter.js').Counter;
  if (observed.has(prototype)) return;
  observed.add(prototype);
  const take = Reflect.get(prototype, 'take');
  prototype.take = function (...args) {
    const { actors, self, vv } = Reflect.get(this, 'access').replica;
    const [{ node, incarnation }, seen] = [actors.get(self), namedVector(vv, actors)];
    const [amount, { environment }] = [take.apply(this, args), program];
    const execution = { key: this.key, at: environment.loop.now, amount, actor: `${node}@${incarnation}`, seen };
    executionsByWorld.get(environment)?.push(execution);
    return amount;
  };
}

export class Takes {
  readonly #world: World;
  readonly #key: string;
  readonly #all: Take[] = [];
  readonly #executions: readonly Execution[];

  constructor(world: World, key: string) {
    this.#world = world;
    this.#key = key;
    this.#executions = executionsByWorld.getOrInsert(world, []);
    for (const process of world.running) world.loop.inspect(process, () => observeTakes(world.program));
    world.onLoad.add(() => observeTakes(world.program));
  }

  get #received(): (Take & { amount: number })[] {
    return this.#all.filter((take): take is Take & { amount: number } => take.amount !== undefined);
  }

  /** What the callers have got. */
  get sum(): number {
    return sumOfAmounts(this.#received);
  }

  /** Errors: those of `take`. */
  async take(db: Database): Promise<void> {
    const { exposure, loop } = this.#world;
    const take: Take = { what: `take ${this.#all.length + 1} of ${this.#key}`, from: loop.now, until: Infinity };
    this.#all.push(take);
    try {
      take.amount = await db.counter(this.#key).take();
    } catch (error) {
      if (hasCode(error) && (error.result !== undefined || !error.mayBeDone)) take.amount = Number(error.result ?? 0);
      throw error;
    } finally {
      this.#world.say(`${take.what} gets ${take.amount}`);
      take.until = loop.now;
      exposure.sample();
    }
  }

  /** The execution that has answered each take, and the others. */
  #match(): { answers: Map<Take, Execution>; others: Execution[] } {
    const others = this.#executions.filter(({ key, amount }) => key === this.#key && amount !== 0);
    const answers = new Map<Take, Execution>();
    // Takes can have equal amounts, so the one that ends first chooses first.
    for (const take of this.#received.sort((a, b) => a.until - b.until)) {
      const index = others.findIndex(({ amount, at }) => amount === take.amount && at >= take.from && at <= take.until);
      if (index >= 0) answers.set(take, others.splice(index, 1)[0]!);
    }
    return { answers, others };
  }

  /** The amounts that nodes have removed for takes whose answer never arrived. */
  undelivered(): Doubt[] {
    const since = this.#all.find(({ amount }) => amount === undefined)?.from ?? Infinity;
    return this.#match()
      .others.filter(({ at }) => at >= since)
      .map(({ at, amount }) => this.#doubt(`the take of ${this.#key} at ${at.toFixed(1)}`, -amount));
  }

  /** The amounts that may be handed out again: a crash has erased the take, or a fault has hidden it from a later one. */
  repeatable(applies: (take: Period) => boolean): Doubt[] {
    const [{ exposure }, { answers }] = [this.#world, this.#match()];
    const isMissed = ({ actor, at, seen }: Execution): boolean =>
      answers.values().some((later) => later.at > at && (later.seen[actor] ?? 0) <= (seen[actor] ?? 0));
    return [...answers]
      .filter(([take]) => applies(take))
      .filter(([take, one]) => exposure.mayBeLost(this.#key, take) || (isMissed(one) && exposure.wasDisturbed(take)))
      .map(([{ what }, { amount }]) => this.#doubt(what, amount));
  }

  /** Like any amount, the negative one that corrects a duplicate can be taken twice. */
  corrections(duplicates: readonly { what: string; amount: number }[]): Doubt[] {
    return duplicates.flatMap(({ what, amount }) =>
      [amount, -amount].map((one) => this.#doubt(`the correction of ${what}`, one)),
    );
  }

  /** Two takes can share some of their increments. */
  #doubt(what: string, amount: number): Doubt {
    return { what, amount, excuse: 'take', isPartial: true };
  }
}
