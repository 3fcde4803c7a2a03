import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { Credentials } from '../../../src/node/access/credentials.js';
import { ClusterSecret, newSecret } from '../../../src/node/access/secret.js';
import { silentLog } from '../../../src/node/runtime/log.js';
import { aFolder, atTheEnd } from '../nodes.js';

it('repeats a failed reload of the secret after a minute, but not a successful one', async () => {
  const secretFile = join(await aFolder(), 'secret');
  await writeFile(secretFile, newSecret());
  const credentials = await Credentials.open({ secretFile, log: silentLog }, undefined);
  await rm(secretFile);
  await credentials.reload();
  expect(credentials.problems()).toEqual([expect.stringContaining('still uses the previous secret')]);
  // The file returns before it is watched, so only the repetition can notice it.
  const next = newSecret();
  await writeFile(secretFile, next);
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  atTheEnd(() => {
    credentials.unwatch();
    vi.useRealTimers();
  });
  const reload = vi.spyOn(credentials, 'reload');
  credentials.watch();
  vi.advanceTimersByTime(60_000);
  await reload.mock.results[0]?.value;
  expect(credentials.status.secrets).toEqual(new ClusterSecret([next]).fingerprints);
  expect(credentials.problems()).toEqual([]);
  vi.advanceTimersByTime(60_000);
  expect(reload).toHaveBeenCalledOnce();
});
