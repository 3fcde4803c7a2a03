/**
 * *Visitors* are the short-lived clients of a chaos run. Each visitor adds an amount (its *share*) to a gauge, joins a
 * presence, and writes to a counter and a set. It closes once all writes are acknowledged. Its share and its presence
 * must then disappear, because they belong to its session. The other writes must remain.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ConnectOptions } from '../../src/client/connect-options.js';
import { connect } from '../../src/client/database.js';
import type { Random } from '../../src/testing/random.js';
import * as keys from './keys.js';
import type { Ledger } from './ledger.js';

const STAY_MAX_MS = 400;

export interface VisitorOptions {
  readonly name: string;
  readonly url: string;
  readonly connectOptions: ConnectOptions;
}

/** Runs one visitor after the other, until `stop` is aborted. */
export async function runVisitors(
  options: VisitorOptions,
  random: Random,
  ledger: Ledger,
  stop: AbortSignal,
): Promise<void> {
  for (let visit = 1; !stop.aborted; visit += 1) {
    const name = `${options.name}.${visit}`;
    const db = await connect(options.url, options.connectOptions);
    try {
      const gauge = keys.gaugeOf(random.below(keys.GAUGES));
      const counter = keys.counterOf(random.below(keys.COUNTERS));
      const set = keys.setOf(random.below(keys.SETS));
      const share = random.between(1, 1_000_000);
      // Record the expected results in the ledger, against which all regions are checked at the end of the run.
      ledger.noteShare(gauge, name, share);
      ledger.add(counter, 1);
      const isPresent = true;
      ledger.noteElement(set, name, isPresent);
      await Promise.all([
        ledger.track(`${name}: ${gauge}`, db.gauge(gauge).add(share)),
        ledger.track(`${name}: ${counter}`, db.counter(counter).increment()),
        ledger.track(`${name}: ${keys.ROOM}`, db.presence(keys.ROOM).join(name)),
        // Also join as `all/0`, a member that the long-lived clients use too (workloads.ts). This tests that their
        // presence survives the end of this visitor.
        ledger.track(`${name}: ${keys.ROOM}`, db.presence(keys.ROOM).join('all/0', name)),
        ledger.track(`${name}: ${set}`, db.set(set).add(name)),
      ]);
      await sleep(random.below(STAY_MAX_MS));
    } finally {
      await db.close();
      ledger.endSession(name);
    }
  }
}
