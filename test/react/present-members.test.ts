import { expect, it, onTestFinished, vi } from 'vitest';
import { MerganserError } from '../../src/base/error.js';
import { writeMember } from '../../src/react/present-members.js';

it.each(['OUT_OF_MEMORY', 'QUEUE_FULL'] as const)(
  'a join is repeated after %s, until the member leaves',
  async (code) => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const presence = {};
    const join = vi.fn<() => Promise<void>>().mockRejectedValue(new MerganserError(code, 'full'));
    const joining = writeMember(presence, 'ann', join);
    await vi.advanceTimersByTimeAsync(1000);
    await writeMember(presence, 'ann', () => Promise.resolve());
    await vi.advanceTimersByTimeAsync(1000);
    await joining;
    expect(join).toHaveBeenCalledTimes(2);
  },
);
