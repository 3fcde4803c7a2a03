import { describe, expect, it } from 'vitest';
import { SessionReads } from '../../src/client/session-reads.js';
import { Op } from '../../src/protocol/methods.js';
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
  const reads = new SessionReads(true, {
    request: (code, operands) =>
      new Promise((resolve, reject) => {
        requests.push({ code, operands, resolve, reject });
      }),
    release: () => undefined,
  });
  return { reads, requests };
}

async function answer(request: Request | undefined, value?: string): Promise<void> {
  request?.resolve(value as never);
  await nextTurn();
}

describe("a session with read: 'session'", () => {
  it('requests a token again after an error, and keeps the previous one', async () => {
    const { reads, requests } = readsOf();
    reads.noteCall();
    reads.endTurn();
    await answer(requests[0], 'first');
    reads.noteCall();
    reads.endTurn();
    requests[1]?.reject(new Error('refused'));
    await nextTurn();
    reads.endTurn();
    expect(requests.map(({ code }) => code)).toEqual([Op.store.token, Op.store.token, Op.store.token]);
    reads.resume(true, []);
    expect(reads.areWaiting).toBe(true);
  });

  it('requests a token again after a reconnect, which may have lost the last request', () => {
    const { reads, requests } = readsOf();
    reads.noteCall();
    reads.endTurn();
    reads.resume(false, []);
    reads.endTurn();
    expect(requests.map(({ code }) => code)).toEqual([Op.store.token, Op.store.token]);
  });

  it('also waits for what it wrote at a node that had not caught up', async () => {
    const { reads, requests } = readsOf();
    reads.noteCall();
    reads.endTurn();
    await answer(requests.at(-1), 'of a');
    reads.resume(true, []);
    reads.noteCall();
    reads.endTurn();
    await answer(requests.at(-1), 'of b');
    reads.resume(true, []);
    void reads.catchUp();
    await answer(requests.at(-1));
    expect(requests.slice(-2).map(({ operands }) => operands)).toEqual([['of a'], ['of b']]);
  });

  it('waits at a third node if the second one is lost before it has sent a token', async () => {
    const { reads, requests } = readsOf();
    reads.noteCall();
    reads.endTurn();
    await answer(requests[0], 'first');
    reads.resume(true, []);
    const caughtUp = reads.catchUp();
    await answer(requests[1]);
    await caughtUp;
    reads.endTurn();
    reads.resume(true, []);
    expect(reads.areWaiting).toBe(true);
  });
});
