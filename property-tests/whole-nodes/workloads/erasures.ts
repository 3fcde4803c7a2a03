/**
 * A tenant is erased and the files are compacted, again and again during the faults. Each call is booked for it and for
 * another tenant in one transaction, and is delivered twice. The other tenant's count stays exact, and at the end no
 * backup names the erased one.
 */
import type { Database } from '../../../src/client/index.js';
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import { Client } from '../clients.js';
import { settle } from '../settling.js';
import { hasCode, type Process, type World } from '../world.js';
import { Receipts } from './receipts.js';
import { findOutside, readEverywhere, type Workload } from './workload.js';

const ERASED = '{erasures}acme/';
const [BOOKED, CALLS] = ['{erasures}other/booked', '{erasures}other/calls'];

/** Resolves with what is left. */
function erase(world: World, at: Process): Promise<readonly string[]> {
  return world.loop.call(at, async () => {
    const erasure = world.program.import('node/assembly/erasure.js').erasureOf(at.node!.parts);
    const request = { prefix: ERASED, dryRun: false };
    await erasure.deletePrefix(request, new AbortController().signal);
    return (await erasure.compact()).waiting;
  });
}

function book(bookings: Receipts, db: Database, id: string): Promise<unknown> {
  const booking = db.transaction(
    (tx) => {
      tx.set(BOOKED).add(id);
      for (const key of [CALLS, `${ERASED}calls`]) tx.counter(key).increment();
    },
    { id },
  );
  return bookings.deliver(id, booking);
}

async function backupAt(world: World, at: Process): Promise<Buffer> {
  return world.loop.call(at, async () => {
    const parts: Uint8Array[] = [];
    for await (const part of at.node!.backup()) parts.push(part);
    return Buffer.concat(parts);
  });
}

/** It needs a plan without partitions. */
export const erasures: Workload = async (world) => {
  const { loop, random } = world;
  const bookings = new Receipts(world, BOOKED);
  const client = new Client(world, 'switch');
  const clients = [await client.connect(), await client.connect()];
  let calls = 0;
  client.repeat(500, async () => {
    await book(bookings, random.pick(clients), `#${++calls}`);
    if (world.doIdsLast) await book(bookings, random.pick(clients), `#${random.between(1, calls)}`);
  });
  // A node may end before it answers, so nothing waits for these.
  world.runIn(loop.operator, async () => {
    for (; !world.isHealed; await loop.pass(random.below(6_000))) {
      const ready = world.running.filter(({ isReady, isEnding }) => isReady === true && isEnding !== true);
      if (ready.length === 0) continue;
      erase(world, random.pick(ready)).then(
        (waiting) => world.say(`ERASED; waiting: ${waiting.join('; ')}`),
        (error: unknown) => (hasCode(error) ? world.say(`erasure: ${error.code}`) : (world.failure ??= error)),
      );
    }
  });
  return async () => {
    await world.eventually('erasures', () => {
      const booked = readEverywhere(world, BOOKED, (store) => store.set(BOOKED).size())[0]!.value;
      return (
        bookings.findWrongId((store) => store.set(BOOKED).values()) ??
        findOutside(world, CALLS, (store) => store.counter(CALLS).value(), booked)
      );
    });
    const waiting = await erase(world, world.running[0]!);
    await settle(world);
    world.say(`ERASED at last; waiting: ${waiting.join('; ')}`);
    for (const one of waiting.length === 0 ? world.running : [])
      if ((await backupAt(world, one)).includes(ERASED))
        throw new CheckFailed(`erasures: a backup of ${one.name} names the tenant, although nothing was said to wait`);
  };
};
