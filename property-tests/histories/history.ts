/** What happens in a history, apart from its data: which node executes which write, and what it has received by then. */
import { firstNodeOf, PAUSE_MS, type Setting, stepOf, type Write } from './steps.js';

/** One execution of a write at one node. A write has several if it is retried, redelivered or resent. */
export interface Execution {
  /** The same for all executions of a write. */
  readonly name: string;
  readonly write: Write;
  readonly node: string;
  /** The index of its step. */
  readonly attempt: number;
  /** The executions that its node had. */
  readonly past: ReadonlySet<Execution>;
  /** The true time, in milliseconds since the first step. */
  readonly time: number;
  /** Whether seconds have passed since. */
  isOld: boolean;
}

interface Client {
  /** Undefined once it has closed. */
  node: string | undefined;
  /** The names of its writes, in the order of their first attempts. */
  readonly writes: string[];
  /** Its attempts, each with its node. */
  readonly attempts: string[];
  readonly unanswered: Pick<Execution, 'name' | 'write' | 'attempt'>[];
}

export class History {
  readonly setting: Setting;
  readonly executions: Execution[] = [];
  readonly clients = new Map<string, Client>();
  /** False if a step was impossible, such as a write of a closed client. */
  isPossible = true;
  /** The true time after the last step. */
  time = 0;
  readonly #known: Map<string, Set<Execution>>;

  constructor(setting: Setting, steps: readonly string[]) {
    this.setting = setting;
    this.#known = new Map(setting.nodes.map((node) => [node, new Set()]));
    steps.forEach((text, attempt) => this.#add(text, attempt));
  }

  /** Equal for histories that differ only in idle steps, or in the order of steps that cannot affect each other. */
  get state(): string {
    const nodes = [...this.#known].map(([node, known]) => [
      this.executions
        .filter((one) => one.node === node)
        .map(({ write, name, past, isOld }) => [write.client, name, this.#countsOf(past), isOld]),
      this.#countsOf(known),
    ]);
    const clients = [...this.clients].map(
      ([name, { node, attempts, unanswered }]) => `${name} ${node} ${attempts.join()} ${unanswered.length}`,
    );
    return JSON.stringify([nodes, clients.sort()]);
  }

  #countsOf(executions: ReadonlySet<Execution>): string {
    return this.setting.nodes.map((node) => [...executions].filter((one) => one.node === node).length).join();
  }

  #add(text: string, attempt: number): void {
    const step = stepOf(text);
    this.time += PAUSE_MS.step + (step.kind === 'wait' || step.kind === 'meeting' ? PAUSE_MS[step.kind] : 0);
    if (step.kind === 'wait') {
      for (const execution of this.executions) execution.isOld = true;
    } else if (step.kind === 'meeting') {
      const both = [...this.#known.get(step.a)!, ...this.#known.get(step.b)!];
      for (const node of step.isMutual ? [step.a, step.b] : [step.a]) this.#known.set(node, new Set(both));
    } else if (step.kind !== 'other key') {
      const client = this.#clientNamed(step.client);
      const next = step.kind === 'write' ? step.resentTo : step.kind === 'failover' ? step.to : undefined;
      this.isPossible &&= client.node !== undefined && next !== client.node;
      const isBatch = step.kind === 'write' && (step.isUnanswered || next !== undefined);
      this.isPossible &&= isBatch || client.unanswered.length === 0;
      if (!this.isPossible) return;
      if (step.kind === 'write') this.#write(client, step, text, attempt);
      else client.node = next;
    }
  }

  #clientNamed(name: string): Client {
    if (!this.clients.has(name))
      this.clients.set(name, { node: firstNodeOf(name, this.setting), writes: [], attempts: [], unanswered: [] });
    return this.clients.get(name)!;
  }

  #write(client: Client, write: Write, text: string, attempt: number): void {
    const name = write.id ?? `${text} (${client.attempts.length})`;
    if (!client.writes.includes(name)) client.writes.push(name);
    client.unanswered.push({ name, write, attempt });
    this.#execute(client, { name, write, attempt });
    if (write.isUnanswered) return;
    const batch = client.unanswered.splice(0);
    if (write.resentTo === undefined) return;
    client.node = write.resentTo;
    this.time += PAUSE_MS.step;
    for (const request of batch) this.#execute(client, request);
  }

  #execute({ node, attempts }: Client, request: Client['unanswered'][number]): void {
    const known = this.#known.get(node!)!;
    const isSkipped = [...known].some(({ name }) => name === request.name);
    const note = `${isSkipped ? 'skipped' : request.name} at ${node}`;
    if (!isSkipped || attempts.at(-1) !== note) attempts.push(note);
    if (isSkipped) return;
    const execution = { ...request, node: node!, past: new Set(known), time: this.time, isOld: false };
    this.executions.push(execution);
    known.add(execution);
  }
}
