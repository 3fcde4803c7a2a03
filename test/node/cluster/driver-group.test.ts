import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { DriverGroup } from '../../../src/node/cluster/driver-group.js';

vi.mock('../../../src/node/runtime/real-time.js', async (original) =>
  (await import('../../global-timers.js')).withGlobalTimers(await original()),
);

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function aGroup() {
  const group = new DriverGroup(10);
  const drivers = [false, false, true].map((rests) => ({
    step: vi.fn<() => void>(),
    runSlice: vi.fn<() => void>(),
    sendAwaited: vi.fn<() => void>(),
    notify: vi.fn<() => void>(),
    pollRest: () => rests,
    hasUrgentTransfer: false,
  }));
  for (const driver of drivers) group.add(driver);
  return { group, drivers, steps: () => drivers.map(({ step }) => step.mock.calls.length) };
}

describe('a group of drivers', () => {
  it('runs the requested steps in one round, and continues after an error', () => {
    const { group, drivers, steps } = aGroup();
    drivers[1]!.step.mockImplementation(() => {
      throw new Error('of a watcher');
    });
    for (const driver of [...drivers, ...drivers]) group.requestStep(driver);
    expect(vi.getTimerCount()).toBe(2);
    expect(() => vi.advanceTimersByTime(0)).toThrow('of a watcher');
    expect(steps()).toEqual([1, 1, 0]);
    vi.advanceTimersByTime(10);
    expect(steps()).toEqual([1, 1, 1]);
  });

  it('shares its timer with the node, which may rest only with all drivers', () => {
    const { group, drivers } = aGroup();
    const rests: boolean[] = [];
    group.setHost((mayRest) => rests.push(mayRest));
    for (const driver of drivers) {
      group.remove(driver);
      vi.advanceTimersByTime(100);
    }
    group.setHost(undefined);
    expect([rests, vi.getTimerCount()]).toEqual([[false, true, true], 0]);
  });

  it('leaves most of the time to other work if its rounds are slow', () => {
    const { group, drivers } = aGroup();
    const timerNow = performance.now.bind(performance);
    let busyMs = 0;
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => timerNow() + busyMs);
    drivers[0]!.step.mockImplementation(() => {
      busyMs += 30;
      if (busyMs < 10_000) group.requestStep(drivers[0]!);
    });
    vi.advanceTimersByTime(10_000);
    clock.mockRestore();
    expect(busyMs).toBeLessThan(1500);
  });

  it('sends awaited writes within milliseconds, while slow rounds keep their long pauses', () => {
    const { group, drivers, steps } = aGroup();
    const timerNow = performance.now.bind(performance);
    let busyMs = 0;
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => timerNow() + busyMs);
    drivers[0]!.step.mockImplementation(() => {
      busyMs += 30;
      group.requestStep(drivers[0]!);
    });
    group.requestStep(drivers[0]!);
    vi.advanceTimersByTime(10);
    for (let i = 1; i <= 20; i++) {
      group.requestSending(drivers[1]!);
      vi.advanceTimersByTime(2);
      expect(drivers[1]!.sendAwaited).toHaveBeenCalledTimes(i);
    }
    clock.mockRestore();
    expect(steps()).toEqual([1, 0, 0]);
  });

  it('steps a resting driver less often, and keeps no timer for removed drivers', () => {
    const { group, drivers, steps } = aGroup();
    vi.advanceTimersByTime(1000);
    expect(steps()).toEqual([10, 10, 2]);
    for (const driver of drivers) group.requestStep(driver);
    for (const driver of drivers) group.remove(driver);
    expect(vi.getTimerCount()).toBe(0);
  });

  it('runs fewer idle steps while its rounds are slow', () => {
    const { drivers, steps } = aGroup();
    const timerNow = performance.now.bind(performance);
    let busyMs = 0;
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => timerNow() + busyMs);
    drivers[0]!.step.mockImplementation(() => void (busyMs += 30));
    vi.advanceTimersByTime(10_000);
    clock.mockRestore();
    expect(steps()[2]).toBeLessThan(10);
  });

  it.each([
    { hasClients: true, isMoving: true, hasUrgentTransfer: false, slices: 1 },
    { hasClients: false, isMoving: true, hasUrgentTransfer: false, slices: 5 },
    { hasClients: true, isMoving: false, hasUrgentTransfer: false, slices: 5 },
    { hasClients: true, isMoving: true, hasUrgentTransfer: true, slices: 5 },
  ])('pauses large work only for the clients during a move: %o', ({ hasClients, slices, ...state }) => {
    let count = 0;
    const group = new DriverGroup(10, () => (hasClients ? count + 1 : 0));
    const runSlice = (): void => void (++count < 5 && group.requestSlice(driver));
    const driver = { ...aGroup().drivers[2]!, ...state, runSlice };
    group.requestSlice(driver);
    vi.advanceTimersByTime(20);
    expect(count).toBe(slices);
    vi.advanceTimersByTime(250);
    expect(count).toBe(5);
  });

  it('lets the drivers take turns with large work', () => {
    const { group, drivers } = aGroup();
    const order: number[] = [];
    for (const [i, driver] of drivers.entries()) {
      driver.runSlice.mockImplementation(() => {
        if (order.push(i) <= 3) group.requestSlice(driver);
      });
      group.requestSlice(driver);
    }
    vi.advanceTimersByTime(50);
    expect(order).toEqual([0, 1, 2, 0, 1, 2]);
  });
});
