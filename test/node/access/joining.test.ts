import { expect, it, onTestFinished, vi } from 'vitest';
import { MerganserError } from '../../../src/base/error.js';
import { FailedAttempts } from '../../../src/node/access/failed-attempts.js';
import { httpTo, rawAnswer } from '../frontends/rest/http.js';
import { urlOf } from '../nodes.js';
import { aClosedNode, aToken } from './credentials.js';
import { Service } from '../../../src/node/service/service.js';

it('a node that is joining calls no token wrong, and slows down guesses where a known token succeeds', async () => {
  const node = await aClosedNode();
  const known = `Bearer ${await aToken(node, 'web', ['admin'])}`;
  const refusal = vi
    .spyOn(Service.prototype, 'refusal', 'get')
    .mockReturnValue(new MerganserError('NOT_READY', 'joining'));
  onTestFinished(() => refusal.mockRestore());
  const failures = vi.spyOn(FailedAttempts.prototype, 'noteFailure');
  onTestFinished(() => failures.mockRestore());
  const status = async (path: string, authorization: string): Promise<number> =>
    (await httpTo(urlOf(node))(`GET ${path}`, undefined, { authorization })).status;

  expect(await status('/v1/counters/a', known)).toBe(503);
  expect(await status('/v1/counters/a', 'Bearer unknown')).toBe(503);
  expect(await status('/bucket/key', 'AWS4-HMAC-SHA256 unknown')).toBe(503);
  expect(await status('/status', known)).toBe(200);
  expect(failures).not.toHaveBeenCalled();
  expect(await status('/status', 'Bearer unknown')).toBe(503);
  expect(failures).toHaveBeenCalledOnce();
  expect(await rawAnswer(urlOf(node), '*2\r\n$4\r\nAUTH\r\n$1\r\nx\r\n*1\r\n$4\r\nQUIT\r\n')).toMatch(/^-LOADING/);
  expect(failures).toHaveBeenCalledTimes(2);
});
