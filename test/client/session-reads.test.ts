import { describe, expect, it } from 'vitest';
import { MerganserError } from '../../src/base/error.js';
import { SessionReads } from '../../src/client/session-reads.js';
import { nextTurn } from '../next-turn.js';

interface Request {
  readonly code: number;
  readonly operands: readonly unknown[];
  readonly resolve: (answer: never) => void;
  readonly reject: (error: Error) => void;
}

/** The reads of a session, and the requests that it has sent for them. */
function readsOf(): { reads: SessionReads; requests: Request[] } {
  const requests: Request[] = [];
  const reads = new SessionReads({
    request: (code, operands) =>
      new Promise((resolve, reject) => {
        requests.push({ code, operands, resolve, reject });
      }),
    release: () => undefined,
  });
  return { reads, requests };
}

async function answer(request: Request | undefined): Promise<void> {
  request?.resolve(undefined as never);
  await nextTurn();
}

describe("a session with read: 'session'", () => {
  it('does not wait after a reconnect to the same process', () => {
    const { reads } = readsOf();
    reads.lastToken = 'of a';
    reads.resume(false, []);
    expect(reads.areWaiting).toBe(false);
  });

  it('also waits for what it wrote at a node that had not caught up', async () => {
    const { reads, requests } = readsOf();
    reads.lastToken = 'of a';
    reads.resume(true, []);
    reads.lastToken = 'of b';
    reads.resume(true, []);
    await answer(requests.at(-1));
    expect(requests.slice(-2).map(({ operands }) => operands)).toEqual([['of a'], ['of b']]);
  });

  it('waits at a third node for the second one, after the writes of the first were lost', async () => {
    const { reads, requests } = readsOf();
    reads.lastToken = 'of a';
    reads.resume(true, []);
    reads.lastToken = 'of b';
    requests[0]?.reject(new MerganserError('LOST_WRITES', 'lost'));
    await nextTurn();
    expect(reads.areWaiting).toBe(false);
    reads.resume(true, []);
    expect(requests.map(({ operands }) => operands)).toEqual([['of a'], ['of b']]);
  });
});
