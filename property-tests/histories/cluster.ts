/** Plays a history (steps.ts) on real stores, replicators and sessions, in virtual time. Only sockets and the SDK are missing. */
import { finish } from '../../src/base/steps.js';
import { UNLIMITED } from '../../src/node/access/permissions.js';
import { ClientWrites } from '../../src/node/frontends/sdk/writes.js';
import { ClientSessions } from '../../src/node/service/sessions.js';
import { Target } from '../../src/node/service/target.js';
import { Op } from '../../src/protocol/methods.js';
import { operationOf } from '../../src/protocol/operation-codec.js';
import { TransactionWriter } from '../../src/protocol/transaction.js';
import { EPOCH_MS, Lab, type LabNode } from '../../test/sync/lab.js';
import {
  fieldsOf,
  firstNodeOf,
  MS_OF,
  PAUSE_MS,
  type Setting,
  SKEW_MS,
  stepOf,
  type Ttl,
  type Write,
} from './steps.js';

const KEY = 'calls:c';
const LEASE = 'phone';

/** The key as a node shows it. */
export interface Shown {
  readonly fields: Readonly<Record<string, unknown>>;
  readonly ttl: Ttl | undefined;
}

export interface Outcome {
  /** By node and step: what an execution has found. */
  readonly found: ReadonlyMap<string, Shown>;
  /** By node, after all nodes have met. */
  readonly shown: readonly Shown[];
  readonly isSettled: boolean;
}

const ignore = (): void => undefined;

export class Node {
  readonly name: string;
  readonly inLab: LabNode;
  readonly sessions: ClientSessions;
  readonly service;

  constructor(lab: Lab, name: string, { nodes, type, dropsTombstones }: Setting) {
    this.name = name;
    this.inLab = lab.start(name, {
      ahead: name === nodes[0] ? SKEW_MS : 0,
      ...(dropsTombstones && { maxGhosts: 0, newcomerMs: 0 }),
    });
    const { store } = this.inLab;
    if (type !== 'row') store.replica.rows.policy.minFields = Infinity;
    const internalErrors = { run: (work) => work(), report: (error) => assertNever(error) };
    const options = { store, identity: { node: name, region: name, incarnation: 1 }, internalErrors };
    const [timers, times] = [{ after: () => ignore }, { graceMs: 10_000, retentionMs: 3_600_000 }];
    this.sessions = new ClientSessions({ ...options, timers, times, wall: store.replica.moment.now } as never);
    this.service = { ...options, execute: (caller, target, operation) => caller.perform(target, operation) };
  }

  show({ type }: Setting): Shown {
    const { store } = this.inLab;
    if (type === 'member') return { fields: { state: store.presence(KEY).get('ann') }, ttl: undefined };
    const left = store.ttl(KEY);
    if (left === undefined) return { fields: {}, ttl: undefined };
    const fields = type === 'register' ? { state: store.register(KEY).get() } : store.collection('calls').get('c')!;
    return { fields, ttl: left === Infinity ? 'never' : left > 2 * MS_OF.seconds ? 'an hour' : 'seconds' };
  }
}

function assertNever(error: unknown): never {
  throw error;
}

/** Numbers its writes, and connects, as the SDK does. */
export class Client {
  node!: Node;
  readonly unanswered: (readonly [Write, attempt: number])[] = [];
  readonly #id: string;
  #answered = 0;
  #writes: ClientWrites | undefined;
  #connection;

  constructor(name: string, node: Node) {
    this.#id = `the session of ${name}`;
    this.connect(node);
  }

  connect(node: Node): void {
    if (this.#writes !== undefined) this.node.sessions.detach(this.#writes.session, this.#connection);
    const { session, isCurrent } = node.sessions.find(this.#id, this.#answered, this.node && `${this.node.name}@1`);
    this.node = node;
    this.#connection = {
      superseded: ignore,
      checkTimeNext: ignore,
      answers: { writeFailed: ignore },
      confirmWhenWritten: ignore,
      runInSteps: ({ steps, ended, done }) => {
        const result = finish(steps);
        ended();
        done(result);
      },
    };
    node.sessions.attach(session, this.#connection);
    if (!isCurrent && session.isStored) session.save();
    const subscriptions = { size: 0, confirmWrites: ignore };
    this.#writes = new ClientWrites(session, UNLIMITED, node.service, this.#connection, subscriptions as never);
  }

  /** @param index among the unanswered writes */
  send(target, operation, id: string | undefined, index: number, isResent: boolean): void {
    // A node ends the connection when it learns of writes that the session has made elsewhere.
    const { session } = this.#writes!;
    if (session.hasMoved(session.done + 1)) this.connect(this.node);
    const [writes, number] = [this.#writes!, this.#answered + 1 + index];
    writes.acknowledge(this.#answered);
    writes.beginBatch(number, 0);
    const once = id === undefined ? (isResent ? number : undefined) : { id };
    writes.write(new Target(target.type, target.key, target.options), operation, 1, once);
    writes.finishTurn();
  }

  writeOtherKey(): void {
    this.send({ type: 'map', key: 'other', options: {} }, operationOf(Op.map.increment, ['n', 1]), undefined, 0, false);
    this.#answered++;
  }

  receiveAnswers(): void {
    this.#answered += this.unanswered.splice(0).length;
  }

  close(): void {
    this.node.sessions.close(this.#writes!.session, this.#connection);
  }
}

/** A write with an id is a transaction. So is an update, which then misses its document without an error. */
function requestOf(write: Write, setting: Setting, attempt: number) {
  const fields = fieldsOf(write, setting, attempt);
  if (setting.type === 'member') return requestOfMember(fields.state);
  const [type, code, ...operands] = {
    sets:
      setting.type === 'register' ? ['register', Op.register.set, fields.state] : ['map', Op.store.setDocument, fields],
    updates: ['map', Op.store.updateDocument, { set: fields, remove: [] }],
    mutes: ['map', Op.store.updateDocument, { set: {}, remove: ['music'] }],
    increments: ['map', Op.map.increment, 'holds', 1],
    deletes: ['map', Op.store.delete],
  }[write.verb as string] ?? ['map', Op.store.expire];
  const [target, operation] = [{ type, key: KEY, options: {} }, operationOf(code as number, operands)];
  const isImplied = write.verb === 'sets' && write.ttl === 'never';
  if (write.ttl !== undefined && !isImplied) operation.expiry = { ttl: MS_OF[write.ttl] };
  if (write.id === undefined && write.verb !== 'updates') return [target, operation] as const;
  const writer = new TransactionWriter([]);
  writer.add(target as never, operation);
  return [target, operationOf(Op.store.transaction, [writer.finish()])] as const;
}

function requestOfMember(state: string | undefined) {
  return [
    { type: 'presence', key: KEY, options: {} },
    operationOf(Op.store.joinLeased, ['ann', { lease: LEASE, meta: state }]),
  ] as const;
}

class Cluster {
  readonly lab = new Lab();
  readonly #setting: Setting;
  readonly #nodes: Map<string, Node>;
  readonly #pairs: (readonly [Node, Node])[];
  readonly #clients = new Map<string, Client>();
  readonly #found = new Map<string, Shown>();

  constructor(setting: Setting) {
    this.#setting = setting;
    const nodes = setting.nodes.map((name) => new Node(this.lab, name, setting));
    this.#nodes = new Map(nodes.map((node) => [node.name, node]));
    this.#pairs = nodes.flatMap((a, i) => nodes.slice(i + 1).map((b) => [a, b] as const));
    for (const [a, b] of this.#pairs) this.lab.link(a.inLab, b.inLab);
    this.lab.run(200, 50);
    for (const [a, b] of this.#pairs) this.#setReachable(a, b, false);
    // After some seconds, the nodes regard each other as down.
    if (!setting.isLinked) this.lab.run(4000, 2000);
  }

  play(text: string, attempt: number): void {
    const step = stepOf(text);
    if (step.kind === 'wait') this.lab.run(PAUSE_MS.wait, 3000);
    else if (step.kind === 'meeting') this.#meet(this.#nodes.get(step.a)!, this.#nodes.get(step.b)!, step.isMutual);
    else if (step.kind === 'other key') this.#client(step.client).writeOtherKey();
    else if (step.kind === 'close') this.#client(step.client).close();
    else if (step.kind === 'failover') this.#client(step.client).connect(this.#nodes.get(step.to)!);
    else this.#write(step, attempt);
    this.lab.run(PAUSE_MS.step);
  }

  end(): Outcome {
    const nodes = [...this.#nodes.values()].filter(({ name }) => name !== this.#setting.lostNode);
    for (const [a, b] of this.#pairs) if (nodes.includes(a) && nodes.includes(b)) this.#setReachable(a, b, true);
    this.lab.run(250, 50);
    const isSettled = (): boolean =>
      nodes.every(({ inLab: { store } }) => !store.ids.hasStaleVersions && !store.ids.hasDuplicates);
    // One repair can cause another, so the nodes must be quiet several times in a row.
    for (let quiet = 0, left = 30; quiet < 3 && left > 0; left--, this.lab.run(500, 500))
      quiet = isSettled() ? quiet + 1 : 0;
    return { found: this.#found, shown: nodes.map((node) => node.show(this.#setting)), isSettled: isSettled() };
  }

  #client(name: string): Client {
    if (!this.#clients.has(name))
      this.#clients.set(name, new Client(name, this.#nodes.get(firstNodeOf(name, this.#setting))!));
    return this.#clients.get(name)!;
  }

  #write(write: Write, attempt: number): void {
    const client = this.#client(write.client);
    if (this.#setting.type === 'member' && write.verb === 'renews')
      return void client.node.inLab.store.lease(LEASE, MS_OF['an hour']);
    const send = ([one, step]: readonly [Write, number], index: number, isResent: boolean): void => {
      this.#found.set(`${client.node.name} ${step}`, client.node.show(this.#setting));
      if (this.#setting.type === 'member') client.node.inLab.store.lease(LEASE, MS_OF[one.ttl!]);
      client.send(...requestOf(one, this.#setting, step), one.id, index, isResent);
    };
    send([write, attempt], client.unanswered.push([write, attempt]) - 1, false);
    if (write.resentTo !== undefined) {
      this.lab.run(PAUSE_MS.step);
      client.connect(this.#nodes.get(write.resentTo)!);
      client.unanswered.forEach((request, index) => send(request, index, true));
    }
    if (!write.isUnanswered) client.receiveAnswers();
  }

  #meet(a: Node, b: Node, isMutual: boolean): void {
    if (isMutual) this.#setReachable(a, b, true);
    else this.lab.hold(b.inLab, a.inLab, false);
    this.lab.run(PAUSE_MS.meeting, 50);
    this.#setReachable(a, b, false);
  }

  #setReachable({ inLab: a }: Node, { inLab: b }: Node, isReachable: boolean): void {
    if (!this.#setting.isLinked) return isReachable ? void this.lab.link(a, b) : this.lab.cut(a, b);
    this.lab.hold(a, b, !isReachable);
    this.lab.hold(b, a, !isReachable);
  }
}

export function play(setting: Setting, steps: readonly string[]): Outcome {
  const cluster = new Cluster(setting);
  const { now } = Date;
  // A session reads this clock to decide when it saves its whole record.
  Date.now = () => EPOCH_MS + cluster.lab.now;
  try {
    steps.forEach((text, attempt) => cluster.play(text, attempt));
    return cluster.end();
  } finally {
    Date.now = now;
  }
}
