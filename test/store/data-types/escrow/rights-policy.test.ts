import { describe, expect, it } from 'vitest';
import {
  type Requester,
  limitToPublish,
  rightsToGive,
  type AccountView,
  unusedRights,
  GIVING_DELAY_MS,
  givingDelay,
  totalToRequest,
} from '../../../../src/store/data-types/escrow/rights-policy.js';

/** A region with 100 rights, without use, published amounts or requests. */
const RESTING: AccountView = {
  position: 0,
  publishedLimit: 0,
  totalRights: 100,
  received: 100,
  requestedTotal: 0,
  isLimitPending: false,
  recentUse: 0,
  refusedAmount: 0,
};

/** Applies the policy until it requests no change. Fails if it never ends. */
function settled(outlook: AccountView): AccountView {
  let now = outlook;
  for (let round = 0; round < 4; round++) {
    const next = { ...now, publishedLimit: limitToPublish(now), requestedTotal: totalToRequest(now) };
    if (next.publishedLimit === now.publishedLimit && next.requestedTotal === now.requestedTotal) return now;
    now = next;
  }
  throw new Error('the policy does not settle');
}

describe('the published amount', () => {
  it('is a quarter of the rights, and up to half under use', () => {
    expect(limitToPublish(RESTING)).toBe(25);
    expect(limitToPublish({ ...RESTING, recentUse: 20 })).toBe(40);
    expect(limitToPublish({ ...RESTING, recentUse: 1000 })).toBe(50);
    expect(limitToPublish({ ...RESTING, position: 60 })).toBe(70);
  });

  it('covers a refused request, but never exceeds the rights', () => {
    expect(limitToPublish({ ...RESTING, refusedAmount: 80 })).toBe(80);
    expect(limitToPublish({ ...RESTING, refusedAmount: 180 })).toBe(100);
    expect(limitToPublish({ ...RESTING, totalRights: 0 })).toBe(0);
    expect(limitToPublish({ ...RESTING, totalRights: -5 })).toBe(0);
  });

  it('is not changed before other nodes know the last change', () => {
    expect(limitToPublish({ ...RESTING, publishedLimit: 3, isLimitPending: true, recentUse: 50 })).toBe(3);
  });

  it('is kept until half of it is used, or until it exceeds twice the target', () => {
    for (let position = 0; position <= 12; position++)
      expect(limitToPublish({ ...RESTING, position, publishedLimit: 25 })).toBe(25);
    expect(limitToPublish({ ...RESTING, position: 20, publishedLimit: 25 })).toBe(40);
    expect(limitToPublish({ ...RESTING, totalRights: 50, publishedLimit: 25 })).toBe(25);
    expect(limitToPublish({ ...RESTING, totalRights: 40, publishedLimit: 25 })).toBe(10);
  });
});

describe('the requested amount', () => {
  it('is zero while half of the target for twice the use is available', () => {
    expect(totalToRequest(RESTING)).toBe(0);
    expect(totalToRequest({ ...RESTING, recentUse: 100 })).toBe(0);
  });

  it('covers the expected use before an operation is refused', () => {
    expect(totalToRequest({ ...RESTING, recentUse: 120 })).toBe(100 + 140);
  });

  it('covers refused operations in addition to the use', () => {
    expect(totalToRequest({ ...RESTING, refusedAmount: 130 })).toBe(100 + 30);
    expect(totalToRequest({ ...RESTING, refusedAmount: 130, recentUse: 10 })).toBe(100 + 50);
  });

  it('is published once, and raised only if more is needed', () => {
    const asking = { ...RESTING, requestedTotal: 240 };
    expect(totalToRequest({ ...asking, recentUse: 120 })).toBe(240);
    expect(totalToRequest({ ...asking, recentUse: 110 })).toBe(240);
    expect(totalToRequest({ ...asking, recentUse: 150 })).toBe(300);
  });

  it('is withdrawn when nothing is missing', () => {
    expect(totalToRequest({ ...RESTING, requestedTotal: 150, recentUse: 50 })).toBe(100);
    expect(totalToRequest({ ...RESTING, requestedTotal: 150, recentUse: 51 })).toBe(150);
    expect(totalToRequest({ ...RESTING, requestedTotal: 900 })).toBe(100);
    expect(totalToRequest({ ...RESTING, requestedTotal: 900, refusedAmount: 101 })).toBe(900);
  });

  it('is zero for a node that gives rights, unless it lacks more itself', () => {
    for (let use = 0; use < 100; use++) {
      for (let requested = 0; requested < 300; requested += 50) {
        const asks = totalToRequest({ ...RESTING, received: 100, requestedTotal: requested, recentUse: use }) > 100;
        const gives =
          rightsToGive({ outstanding: 90, unused: 90, lack: 0, precedesGiver: false }, 100, {
            recentUse: use,
            refusedAmount: 0,
          }) > 0;
        if (asks && gives) throw new Error(`with a use of ${use} it asks and gives`);
      }
    }
    expect(rightsToGive({ outstanding: 90, unused: 90, lack: 0, precedesGiver: false }, 100, RESTING)).toBe(50);
  });

  it('settles from any start', () => {
    const wrong: AccountView[] = [];
    for (let n = 0; n < 5000; n++) {
      const at = (base: number): number => Math.floor(n / base) % 10;
      const [position, rights] = [at(1) * 9, at(10) * 20];
      const begun = {
        ...RESTING,
        position,
        totalRights: rights,
        publishedLimit: Math.min(position + at(2), rights),
        recentUse: at(100) * 13,
      };
      const end = settled({ ...begun, refusedAmount: at(1000) * 40 });
      if (end.publishedLimit > Math.max(end.position, end.totalRights) || unusedRights(end) < 0) wrong.push(end);
    }
    expect(wrong).toEqual([]);
  });
});

describe('the given amount', () => {
  const CALM = { recentUse: 0, refusedAmount: 0 };
  const asking = (outstanding: number, unused = 0, precedesGiver = false): Requester => ({
    outstanding,
    unused,
    lack: 0,
    precedesGiver,
  });

  it("covers the lack, but at most half of the giver's surplus", () => {
    expect(rightsToGive(asking(10), 100, CALM)).toBe(10);
    expect(rightsToGive(asking(80), 100, CALM)).toBe(50);
    expect(rightsToGive(asking(80), 100, { recentUse: 30, refusedAmount: 0 })).toBe(20);
    expect(rightsToGive(asking(80), 100, { recentUse: 30, refusedAmount: 10 })).toBe(15);
    expect(rightsToGive(asking(80), 100, { recentUse: 50, refusedAmount: 0 })).toBe(0);
    expect(rightsToGive(asking(80), 0, CALM)).toBe(0);
  });

  it('is not split into tiny portions', () => {
    expect(rightsToGive(asking(80), 100, { recentUse: 40, refusedAmount: 0 })).toBe(0);
    expect(rightsToGive(asking(80), 100, { recentUse: 37, refusedAmount: 0 })).toBe(13);
    expect(rightsToGive(asking(10), 100, { recentUse: 40, refusedAmount: 0 })).toBe(10);
  });

  it('includes the last right, so that none remains where it is not needed', () => {
    expect(rightsToGive(asking(1), 1, CALM)).toBe(1);
  });

  it('leaves the giver with as much as it would request at once', () => {
    const wrong: number[][] = [];
    for (let has = 0; has < 200; has++) {
      for (let use = 0; use < 60; use += 0.5) {
        const left = has - rightsToGive(asking(1000, 500), has, { recentUse: use, refusedAmount: 0 });
        if (left < has && totalToRequest({ ...RESTING, totalRights: left, received: left, recentUse: use }) > 0)
          wrong.push([has, use]);
      }
    }
    expect(wrong).toEqual([]);
  });

  it('is above zero for a node without rights, although both lack some', () => {
    const greedy = { recentUse: 200, refusedAmount: 0 };
    expect(rightsToGive(asking(4), 100, greedy)).toBe(4);
    expect(rightsToGive(asking(140), 100, greedy)).toBe(50);
    expect(rightsToGive(asking(160), 100, greedy)).toBe(0);
    expect(rightsToGive(asking(4, 60), 100, greedy)).toBe(0);
  });

  it('is not returned for the same reason', () => {
    const waiting = (lack, unused, precedesGiver) => ({ ...asking(lack, unused, precedesGiver), lack });
    let met = 0;
    const wrong: number[][] = [];
    for (let n = 0; n < 10_000; n++) {
      const digits = [1, 10, 100, 1000].map((base) => 7 * (Math.floor(n / base) % 10));
      const [has, theirs, , theyNeed] = digits as [number, number, number, number];
      const needs = 9 * (digits[2] as number);
      if (theyNeed <= theirs) continue;
      const gift = rightsToGive(waiting(theyNeed - theirs, theirs, true), has, { recentUse: 0, refusedAmount: needs });
      const [left, got] = [has - gift, theirs + gift];
      if (gift === 0 || needs <= left || theyNeed <= got) continue;
      met++;
      if (rightsToGive(waiting(needs - left, left, false), got, { recentUse: 0, refusedAmount: theyNeed }) > 0)
        wrong.push(digits);
    }
    expect(wrong).toEqual([]);
    expect(met).toBeGreaterThan(100);
  });

  it('is everything for the first by name, if two nodes need all rights', () => {
    const wants = (refused: number): { recentUse: number; refusedAmount: number } => ({
      recentUse: 0,
      refusedAmount: refused,
    });
    expect(rightsToGive({ ...asking(60, 40, true), lack: 60 }, 60, wants(100))).toBe(60);
    expect(rightsToGive({ ...asking(40, 60, false), lack: 40 }, 40, wants(100))).toBe(0);
  });
});

describe('the turn to give rights', () => {
  const givers = [
    { actor: 1, unused: 10 },
    { actor: 2, unused: 50 },
    { actor: 3, unused: 50 },
    { actor: 4, unused: 7 },
  ];

  it('belongs to the richest node at once, and then to the next one', () => {
    expect([2, 3, 1, 4].map((self) => givingDelay(self, givers))).toEqual([0, 1, 2, 3].map((n) => n * GIVING_DELAY_MS));
  });

  it('belongs to one node at a time, from the view of every node', () => {
    const turns = givers.map(({ actor }) => givingDelay(actor, givers));
    expect(new Set(turns).size).toBe(givers.length);
  });
});

it('requests a number of rights that can be encoded, also after the largest operation was refused', () => {
  const account = { ...RESTING, position: 60, recentUse: 60, refusedAmount: Number.MAX_SAFE_INTEGER };
  expect(totalToRequest(account)).toBe(Number.MAX_SAFE_INTEGER);
});

it('publishes a limit that can be encoded, also if gifts have raised its rights beyond the safe integers', () => {
  const account = { ...RESTING, position: Number.MAX_SAFE_INTEGER - 5, totalRights: 1.3e16 };
  expect(limitToPublish(account)).toBe(Number.MAX_SAFE_INTEGER);
});
