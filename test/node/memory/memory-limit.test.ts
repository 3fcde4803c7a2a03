import { describe, expect, it } from 'vitest';
import type { MerganserError } from '../../../src/base/error.js';
import { type FullMember, MemoryLimit, shareOf } from '../../../src/node/memory/memory-limit.js';
import type { MemoryUse } from '../../../src/node/memory/process-memory.js';
import { code } from '../../error-code.js';

const MB = 2 ** 20;

/** A heap of 1,000 MB with adjustable content, in a process of at most 4,000 MB, and a manual clock. */
class Heap {
  live = 100 * MB;
  garbage = 0;
  outsideHeap = 0;
  now = 0;
  collections = 0;
  collectionMs = 0;
  fullMember: FullMember | undefined;
  readonly changes: (MerganserError | undefined)[] = [];
  readonly limit: MemoryLimit = new MemoryLimit({
    source: {
      inUse: () => this.live + this.garbage + this.outsideHeap,
      measure: () => {
        const heap = useOf('heap', this.live + this.garbage, 1000 * MB);
        const process = useOf('maxMemory', heap.usedBytes + this.outsideHeap, 4000 * MB);
        return shareOf(heap) >= shareOf(process) ? heap : process;
      },
      measureHeap: () => useOf('heap', this.live + this.garbage, 1000 * MB),
      measureProcess: () => useOf('maxMemory', this.live + this.garbage + this.outsideHeap, 4000 * MB),
      collectGarbage: () => {
        this.collections++;
        this.garbage = 0;
        this.now += this.collectionMs;
      },
    },
    now: () => this.now,
    fullMember: () => this.fullMember,
    onChange: (refusal) => this.changes.push(refusal),
  });

  pass(ms: number): void {
    this.now += ms;
    this.limit.check();
  }
}

function useOf(kind: MemoryUse['kind'], usedBytes: number, limitBytes: number): MemoryUse {
  return { kind, usedBytes, limitBytes, roomBytes: limitBytes - usedBytes };
}

describe('the memory limit', () => {
  it('refuses writes from 75 % on, with the reason and a remedy', () => {
    const heap = new Heap();
    expect(heap.limit.admit()).toBeGreaterThan(0);
    heap.live = 760 * MB;
    expect(() => heap.limit.admit()).toThrow(/76 % of its JavaScript heap.*delete data.*--max-old-space-size/);
    expect(code(() => heap.limit.admit())).toBe('OUT_OF_MEMORY');
  });

  /** A heap that a read has filled. Its collections take half a second. */
  function filledByRead(): { readonly heap: Heap; readonly endRead: () => void } {
    const heap = Object.assign(new Heap(), { collectionMs: 500, live: 760 * MB });
    heap.pass(1000);
    expect(heap.limit.isFull).toBe(true);
    return { heap, endRead: () => void Object.assign(heap, { live: 460 * MB, garbage: 300 * MB }) };
  }

  it('accepts writes again when a read has ended, although the data alone is above 70 %', () => {
    const heap = new Heap();
    const isFull = [720, 800, 725].map((megabytes) => {
      heap.live = megabytes * MB;
      heap.pass(1000);
      return heap.limit.isFull;
    });
    expect(isFull).toEqual([false, true, false]);
  });

  it('accepts the first write after each large read that has filled it', () => {
    const { heap, endRead } = filledByRead();
    for (let i = 0; i < 3; i++) {
      endRead();
      expect(heap.limit.admit()).toBeGreaterThan(0);
      heap.live = 760 * MB;
      heap.pass(1000);
      expect(heap.limit.isFull).toBe(true);
    }
  });

  it.each([1000, 3000, 10_000])('stays full after a read of %i ms for at most as long again', (readMs) => {
    const { heap, endRead } = filledByRead();
    const began = heap.now;
    for (; heap.now < began + readMs; heap.pass(100)) expect(code(() => heap.limit.admit())).toBe('OUT_OF_MEMORY');
    endRead();
    const ended = heap.now;
    while (heap.limit.isFull) heap.pass(100);
    expect(heap.now - heap.collectionMs - ended).toBeLessThanOrEqual(ended - began);
  });

  it('collects less and less often while it stays full, however many writes it refuses', () => {
    const { heap } = filledByRead();
    const collectionsWithin = (ms: number): number => {
      const { now, collections } = heap;
      for (; heap.now < now + ms; heap.pass(100)) code(() => heap.limit.admit());
      return heap.collections - collections;
    };
    expect([collectionsWithin(50_000), collectionsWithin(51_000)]).toEqual([6, 2]);
  });

  it('lends the memory up to 95 % for a while, also if writes are refused or garbage takes it', () => {
    const heap = Object.assign(new Heap(), { outsideHeap: 3000 * MB, garbage: 800 * MB });
    expect(heap.limit.missingBytes(700 * MB)).toBe(0);
    expect(heap.limit.missingBytes(900 * MB)).toBe(200 * MB);
    heap.limit.checkRoomFor(700 * MB);
    expect(() => heap.limit.checkRoomFor(850 * MB)).toThrow('larger --max-memory');
    heap.outsideHeap = 0;
    expect(() => heap.limit.checkRoomFor(950 * MB)).toThrow('larger --max-old-space-size');
  });

  it('counts the heap as exhausted neither for garbage nor for memory outside it', () => {
    const isExhausted = (content: Partial<Pick<Heap, 'live' | 'garbage' | 'outsideHeap'>>): boolean =>
      Object.assign(new Heap(), content).limit.isHeapExhausted();
    expect(isExhausted({ live: 830 * MB })).toBe(true);
    expect(isExhausted({ live: 770 * MB, garbage: 200 * MB })).toBe(false);
    expect(isExhausted({ outsideHeap: 3800 * MB })).toBe(false);
    expect(isExhausted({ live: 830 * MB, outsideHeap: 3000 * MB })).toBe(true);
  });

  it.each([
    { case: 'at 92 %', outsideHeap: 3600, is: true },
    { case: 'with garbage', outsideHeap: 3200, garbage: 500, is: false },
    { case: 'at 92 %, if memory can be released', outsideHeap: 3600, releasable: 2000, is: false },
    { case: 'at 97 %, although memory can be released', outsideHeap: 3800, releasable: 2000, is: true },
    { case: 'at 97 %, after little growth', outsideHeap: 3800, grown: 100, is: false },
  ])(
    'blames growth for an exhausted process $case: $is',
    ({ outsideHeap, garbage = 0, releasable = 0, grown = 200, is }) => {
      const { limit } = Object.assign(new Heap(), { outsideHeap: outsideHeap * MB, garbage: garbage * MB });
      expect(limit.exhaustsProcess(grown * MB, releasable * MB)).toBe(is);
    },
  );

  it.each([
    { case: 'on a node that refuses writes', outsideHeap: 3600, isRefused: false },
    { case: 'with garbage', outsideHeap: 3400, garbage: 600, isRefused: false },
    { case: 'at the limit of the process', outsideHeap: 3950, isRefused: true },
    { case: 'at the limit of the process, if it holds little', outsideHeap: 3950, held: 100, isRefused: false },
    { case: 'near the limit of the heap', live: 830, isRefused: true },
    { case: 'that will need more', outsideHeap: 3600, needed: 350, isRefused: true },
  ])(
    'decides on a large command $case',
    ({ live = 100, outsideHeap = 0, garbage = 0, held = 200, needed = 0, isRefused }) => {
      const { limit } = Object.assign(new Heap(), {
        live: live * MB,
        outsideHeap: outsideHeap * MB,
        garbage: garbage * MB,
      });
      expect(code(() => limit.checkRoomForCommand(held * MB, needed * MB)) === 'OUT_OF_MEMORY').toBe(isRefused);
    },
  );

  it('gives a command the last room up to the limit of the process', () => {
    const refusalAt = (outsideHeap: number): unknown => {
      const { limit } = Object.assign(new Heap(), { live: 100 * MB, outsideHeap: outsideHeap * MB });
      return code(() => limit.checkRoomForCommand(200 * MB, 0, true));
    };
    expect([refusalAt(3950) === 'OUT_OF_MEMORY', refusalAt(4200)]).toEqual([false, 'OUT_OF_MEMORY']);
  });

  it('pauses its collections for the last room only after it has refused that room', () => {
    const heap = Object.assign(new Heap(), { collectionMs: 1000, outsideHeap: 4200 * MB });
    const collectionsAfter = (isLastRoom: boolean): number => {
      expect(code(() => heap.limit.checkRoomForCommand(200 * MB, 0, isLastRoom))).toBe('OUT_OF_MEMORY');
      return heap.collections;
    };
    expect([false, true, true, false].map((isLastRoom) => collectionsAfter(isLastRoom))).toEqual([1, 2, 2, 2]);
    heap.now += 10_000;
    expect(collectionsAfter(true)).toBe(3);
  });

  it('accepts writes at the next check after it has refused a large command', () => {
    const heap = new Heap();
    heap.collectionMs = 1000;
    heap.live = 830 * MB;
    heap.pass(1000);
    expect(code(() => heap.limit.checkRoomForCommand(700 * MB))).toBe('OUT_OF_MEMORY');
    Object.assign(heap, { live: 100 * MB, garbage: 740 * MB });
    heap.pass(1);
    expect(heap.limit.isFull).toBe(false);
  });

  it('pauses its collections while a client repeats a refused command, and then collects the garbage of that', () => {
    const heap = Object.assign(new Heap(), { collectionMs: 1000, live: 760 * MB });
    const attempt = (): void => {
      heap.live += 70 * MB;
      expect(code(() => heap.limit.checkRoomForCommand(70 * MB))).toBe('OUT_OF_MEMORY');
      heap.live -= 70 * MB;
      heap.garbage += 70 * MB;
      heap.pass(1);
    };
    attempt();
    const { collections } = heap;
    for (let i = 0; i < 3; i++) attempt();
    expect(heap.collections).toBe(collections);
    heap.pass(10_000);
    expect([heap.collections, heap.garbage]).toEqual([collections + 1, 0]);
  });

  it('accepts writes again after data was deleted, even before V8 has collected it', () => {
    const heap = new Heap();
    heap.live = 760 * MB;
    heap.pass(1000);
    expect(heap.limit.isFull).toBe(true);
    [heap.live, heap.garbage] = [600 * MB, 160 * MB];
    heap.pass(1000);
    expect(heap.limit.admit()).toBeGreaterThan(0);
    expect(heap.changes.map((refusal) => refusal?.code)).toEqual(['OUT_OF_MEMORY', undefined]);
  });

  it('does not count garbage', () => {
    const heap = new Heap();
    heap.garbage = 800 * MB;
    expect(heap.limit.admit()).toBeGreaterThan(0);
    expect(heap.limit.share).toBeLessThan(0.2);
  });

  it('does not count garbage in the heap when the limit of the process was the closest before', () => {
    const heap = new Heap();
    heap.outsideHeap = 1000 * MB;
    heap.pass(1000);
    heap.garbage = 700 * MB;
    heap.pass(1000);
    expect(heap.changes).toEqual([]);
  });

  it('notices a full heap when the limit of the process was the closest at the last collection', () => {
    const heap = new Heap();
    heap.outsideHeap = 2600 * MB;
    heap.pass(1000);
    [heap.live, heap.outsideHeap] = [500 * MB, 0];
    heap.pass(1000);
    heap.live = 760 * MB;
    heap.pass(1000);
    expect(heap.limit.isFull).toBe(true);
  });

  it('refuses writes from 75 % on again after it was much fuller', () => {
    const heap = new Heap();
    for (const megabytes of [900, 100, 760]) {
      heap.live = megabytes * MB;
      heap.pass(1000);
    }
    expect(heap.changes.map((refusal) => refusal?.code)).toEqual(['OUT_OF_MEMORY', undefined, 'OUT_OF_MEMORY']);
  });

  it('does not collect garbage repeatedly while nothing grows', () => {
    const heap = new Heap();
    heap.live = 700 * MB;
    for (let i = 0; i < 100; i++) heap.pass(1000);
    expect(heap.collections).toBe(1);
  });

  it('checks more often with less free memory', () => {
    const heap = new Heap();
    const empty = heap.limit.admit();
    heap.live = 700 * MB;
    expect(heap.limit.admit()).toBeLessThan(empty / 2);
  });

  it('reports the problem before writes are refused', () => {
    const heap = new Heap();
    heap.pass(1000);
    expect(heap.limit.problems()).toEqual([]);
    heap.live = 700 * MB;
    heap.pass(1000);
    expect(heap.limit.problems()).toEqual([expect.stringMatching(/70 % .*from 75 % on writes are refused.*delete/)]);
    expect(heap.changes).toEqual([]);
  });

  it('refuses writes as long as another member is short of memory, and names it', () => {
    const heap = new Heap();
    heap.fullMember = { node: 'eu-1', region: 'eu', share: 0.8 };
    heap.pass(1);
    expect(() => heap.limit.admit()).toThrow(/eu-1 in eu uses 80 % of its memory/);
    expect(() => heap.limit.admit()).toThrow(/even if it is drained: .* or stop it/);
    heap.fullMember = undefined;
    heap.pass(1);
    expect(heap.limit.admit()).toBeGreaterThan(0);
    expect(heap.changes).toHaveLength(2);
  });

  it('refuses no frame because of the garbage of the one before', () => {
    const heap = new Heap();
    [heap.live, heap.collectionMs] = [760 * MB, 300];
    heap.pass(1000);
    heap.garbage = 120 * MB;
    expect(heap.limit.hasRoomFor(60 * MB)).toBe(true);
  });

  it('refuses a frame that would use up the remaining memory', () => {
    const heap = new Heap();
    expect(heap.limit.hasRoomFor(500 * MB)).toBe(true);
    heap.live = 800 * MB;
    expect(heap.limit.hasRoomFor(MB)).toBe(true);
    expect(heap.limit.hasRoomFor(150 * MB)).toBe(false);
  });
});

it('a peak during the start does not keep a node from serving at 72 %', () => {
  const heap = Object.assign(new Heap(), { live: 760 * MB });
  heap.pass(1000);
  expect(heap.limit.checkBeforeServing()).toContain('76 %');
  heap.live = 720 * MB;
  heap.pass(1000);
  expect([heap.limit.isFull, heap.limit.checkBeforeServing(), heap.limit.isFull]).toEqual([true, undefined, false]);
});
