import { setFlagsFromString } from 'node:v8';
import { expect, it, vi } from 'vitest';
import { permitMoreInlining } from '../../../src/node/runtime/compiler.js';
import { aClient, aNode, urlOf } from '../nodes.js';
import { RawClient } from '../frontends/redis/raw-client.js';

vi.mock('node:v8', async (original) => ({ ...(await original<object>()), setFlagsFromString: vi.fn<() => void>() }));

it('changes the compiler only in a server, and only once a Redis client connects', async () => {
  const node = await aNode();
  const ping = async (): Promise<unknown> => (await RawClient.open(urlOf(node))).call('PING');
  await ping();
  permitMoreInlining();
  await (await aClient(urlOf(node))).counter('calls').increment();
  expect(setFlagsFromString).not.toHaveBeenCalled();
  await ping();
  expect(setFlagsFromString).toHaveBeenCalledWith('--max-inlined-bytecode-size-cumulative=4000');
  vi.mocked(setFlagsFromString).mockClear();
  await ping();
  expect(setFlagsFromString).not.toHaveBeenCalled();
});
