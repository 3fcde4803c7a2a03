/** The main job: switches report calls through the SDK. Replicas, reads, subscribers and totals must equal the model. */
import { CheckFailed } from '../../../../src/testing/simulator/check-failed.js';
import { excuse } from '../../excuses.js';
import { converge } from '../../settling.js';
import type { World } from '../../world.js';
import type { Durable } from '../custody.js';
import { readEverywhere, type Workload, writeManyKeys } from '../workload.js';
import { Account, type Call, LATE_SECONDS } from './account.js';
import { Attempts } from './attempts.js';
import { Cashier } from './cashier.js';
import { deadSwitches } from './dead-switches.js';
import { type Customer, LONG_LEASE_MS, Switch } from './switch.js';
import { type Truth, Wallboard } from './wallboard.js';

export const calls: Workload = async (world) => {
  const { loop, plan, random } = world;
  const customers = (plan.partitions > 1 || plan.splits !== undefined ? ['a', 'b'] : ['a']).map((name) => ({
    account: new Account(world, name),
    attempts: new Attempts(world, name),
  }));
  const accounts = customers.map(({ account }) => account);
  const levels: Durable[] = [
    plan.regions.length > 1 ? 1 : plan.nodes > 1 ? 'replica' : 0,
    ...(plan.hasDisks ? ['disk' as const] : []),
  ];
  const [first, second] = [new Switch(world, [0]), new Switch(world, random.chance(50) ? levels : [0, ...levels])];
  const switches = [first, second];
  [first.standby, second.standby] = [second, first];
  const wallboard = new Wallboard(world);
  await Promise.all([first.connect(), second.connect(), wallboard.subscribe(accounts, first.name)]);
  const history = random.chance(25) ? LATE_SECONDS : 10;
  await first.client.run(() =>
    Promise.all([
      ...accounts.map((account) => first.bill(account, 0, random.pick([1_000, 100_000]))),
      ...Array.from({ length: history }, (_, i) => first.bill(accounts[0]!, history - i, 0)),
    ]),
  );
  if (history === LATE_SECONDS) {
    await writeManyKeys(world, accounts[0]!.name);
    world.noteTrial('several chunks');
  }
  await loop.pass(plan.hasDisks ? 1_500 : 500);
  for (const one of switches) one.run(customers);
  const cashier = new Cashier(world, accounts[0]!);
  await cashier.run();
  const checkDeadSwitches = random.chance(25) ? await deadSwitches(world) : undefined;
  return async () => {
    const mayArriveTwice = (call: Call): boolean => switches.some((one) => one.mayHaveRepeated(call));
    const check = async (ended?: Switch): Promise<void> => {
      const truths = customers.map((customer) => truthOf(world, customer, switches, ended));
      await wallboard.check(await Promise.all(truths), mayArriveTwice);
    };
    // Leases that a split has paused would lapse in the middle of the check.
    await world.eventually('leases', () => {
      const paused = world.running.find(({ node }) => Number.isFinite(node?.parts.engine.leaseSource.pausedAt));
      return paused && `${paused.name} still pauses them`;
    });
    await renewConcurrently(world, first.name);
    await check();
    const { custody, calls: sent } = accounts[0]!;
    await cashier.check(
      (await custody.checkFinal()).map((id) => sent.get(id)!),
      mayArriveTwice,
    );
    await Promise.all(switches.map((one) => one.deliverLate()));
    await second.client.run(() => second.db.lease(second.name, random.pick([0, 200])));
    await check(second);
    await checkDeadSwitches?.();
  };
};

/** Two nodes renew a lease before they hear of each other. The later renewal lapses at once, and must not count. */
async function renewConcurrently(world: World, lease: string): Promise<void> {
  const processes = world.running.filter(({ isReady }) => isReady === true).sort((a, b) => a.skewMs - b.skewMs);
  if (processes.length < 2) return;
  const [early, late] = [processes[0]!, processes.at(-1)!];
  const cut = [[late.name], processes.slice(0, -1).map(({ name }) => name)] as const;
  world.network.cuts.add(cut);
  await world.loop.call(early, () => early.node!.parts.engine.lease(lease, LONG_LEASE_MS));
  await world.loop.pass(5);
  await world.loop.call(late, () => late.node!.parts.engine.lease(lease, 1));
  world.network.cuts.delete(cut);
  world.noteTrial('concurrent renewals');
  await world.loop.pass(250);
  await converge(world);
}

/** Checks the replicas against what the switches were told. Where that leaves a choice, the replicas decide. */
async function truthOf(world: World, customer: Customer, switches: readonly Switch[], ended?: Switch): Promise<Truth> {
  const { account } = customer;
  const [ids, attempts] = [await account.custody.checkFinal(), await customer.attempts.custody.checkFinal()];
  const lines = switches.flatMap((one) =>
    one.lines
      .filter((line) => line.account === account)
      .map((line) => ({ member: line.member, ...(one === ended ? { isUp: false } : one.isUp(line, attempts, ids)) })),
  );
  let members: string[] = [];
  await world.eventually('presence', () => {
    const key = account.key('sum/up');
    const copies = readEverywhere(world, key, (store) =>
      store
        .presence(key)
        .members()
        .map(({ member }) => member),
    );
    members = copies[0]!.value;
    const other = copies.find(({ value }) => value.join() !== members.join());
    if (other !== undefined)
      return `${key} has ${other.value.join()} at ${other.node}, and ${members.join()} elsewhere`;
    const wrong = lines.find(
      ({ member, isUp, unless }) =>
        isUp === !members.includes(member) && !(unless && excuse(world, unless, `${member} of ${key}`)),
    );
    return wrong && `${key} ${wrong.isUp === true ? 'lacks' : 'still has'} ${wrong.member}`;
  });
  if (ended === undefined)
    for (const { isUp, unless } of lines)
      if (isUp !== undefined && unless === undefined) world.noteTrial(isUp ? 'call stays up' : 'call ends');
  const [last] = switches.map((one) => {
    const key = account.key(`last/${one.name}`);
    const { value } = readEverywhere(world, key, (store) => store.register<number>(key).get())[0]!;
    const allowed = one.lastCalls(account, ids);
    if (!allowed.includes(value))
      throw new CheckFailed(`calls: ${key} is ${value}, instead of ${allowed.join(' or ')}`);
    return value;
  });
  return { account, ids, members, last, documents: await account.checkDocuments(ids) };
}
