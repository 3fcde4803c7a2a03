/**
 * Cancels the work of a request when its connection closes. The abort signal also identifies the request: the object
 * store records held memory by signal (objects/blobs/held-memory.ts), which lets `objectBytes` find it for a connection.
 */
import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { MerganserError } from '../../../base/error.js';
import { heldBytes } from '../../../objects/index.js';

/** The most recently created signal of each connection. */
const signals = new WeakMap<Socket, AbortSignal>();

/**
 * Returns a signal that is aborted with DISCONNECTED if the connection closes, or has closed, before the answer is
 * sent. It is not aborted after a complete answer, because aborting costs a tenth of the time of serving a small
 * object.
 */
export function connectionSignal(response: ServerResponse): AbortSignal {
  const aborter = new AbortController();
  const abort = (): void => aborter.abort(new MerganserError('DISCONNECTED', 'the client has closed its connection'));
  if (response.destroyed) abort();
  response.once('close', () => {
    if (!response.writableFinished) abort();
  });
  signals.set(response.req.socket, aborter.signal);
  return aborter.signal;
}

/** The memory that the present request of a connection holds for objects, in bytes. */
export function objectBytes(socket: Socket): number {
  return heldBytes(signals.get(socket));
}
