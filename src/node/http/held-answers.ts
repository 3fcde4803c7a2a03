/**
 * Holds short answers back until the end of the present round of the event loop, and then passes them to the system
 * together. A GET takes a quarter less CPU time if the system calls for several answers follow each other directly.
 *
 * A held answer is complete, and waits in its corked socket. It therefore precedes everything that is written to this
 * socket later, and ending the socket sends it.
 *
 * Other work can run before the end of the round, such as that of an application that embeds the node. An answer waits
 * for at most one long piece of such work. While rounds end with long work, no answer is held.
 */
import type { ServerResponse } from 'node:http';

/** Larger groups save no more time, and would keep the clients idle. */
const MAX_HELD = 16;
/** Work of this length counts as long, between two answers of a round or after the last one. */
const MAX_DELAY_MS = 2;
/** All nodes of a process share the state below, so the fake timers of one test must not swallow the callback. */
const atEndOfRound = setImmediate;

const held: ServerResponse[] = [];
/** The time of the last answer in this round; undefined before the first one. */
let answeredAt: number | undefined;
let wasRoundShort = true;

/** Uncorks and ends a response, now or at the end of this round. Its whole body must be written. */
export function endSoon(response: ServerResponse): void {
  if (answeredAt === undefined) atEndOfRound(endRound);
  const now = performance.now();
  const followsLongWork = now - (answeredAt ?? now) >= MAX_DELAY_MS;
  answeredAt = now;
  held.push(response);
  if (held.length === MAX_HELD || followsLongWork || !wasRoundShort) sendHeldAnswers();
}

export function sendHeldAnswers(): void {
  for (const response of held.splice(0)) endNow(response);
}

/** Uncorks and ends a response. */
export function endNow(response: ServerResponse): void {
  response.uncork();
  response.end();
}

function endRound(): void {
  wasRoundShort = performance.now() - (answeredAt as number) < MAX_DELAY_MS;
  answeredAt = undefined;
  sendHeldAnswers();
}
