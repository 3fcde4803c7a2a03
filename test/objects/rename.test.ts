import { rename as renameOnce } from 'node:fs/promises';
import { afterEach, expect, it, vi } from 'vitest';
import { rename } from '../../src/system/rename.js';

vi.mock('node:fs/promises', () => ({ rename: vi.fn() }));
afterEach(() => void vi.restoreAllMocks().useRealTimers());

function refuse(platform, code, times) {
  vi.spyOn(process, 'platform', 'get').mockReturnValue(platform);
  vi.useFakeTimers().setTimerTickMode('nextTimerAsync');
  let calls = 0;
  vi.mocked(renameOnce).mockImplementation(() =>
    calls++ < times ? Promise.reject(Object.assign(new Error(code), { code })) : Promise.resolve(),
  );
}

it.each(['EPERM', 'EACCES', 'EBUSY'])('a rename outlasts %s on Windows', async (code) => {
  refuse('win32', code, 3);
  await expect(rename('a', 'b')).resolves.toBeUndefined();
});

it.each([
  ['win32', 'EPERM', Infinity],
  ['win32', 'ENOENT', 1],
  ['linux', 'EPERM', 1],
])('a rename on %s reports %s that occurs %d times', async (platform, code, times) => {
  refuse(platform, code, times);
  await expect(rename('a', 'b')).rejects.toMatchObject({ code });
});
