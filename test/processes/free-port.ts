/** Finds ports for test processes that must restart on the same port, and so cannot let the system choose one. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { canListen } from '../../src/node/runtime/can-listen.js';

/**
 * Returns a random free port that is not in `taken`. The port is below the system's ephemeral range, so that no
 * outgoing connection can occupy it while its server restarts. No other call gets it while this process runs.
 */
export async function freePort(taken: ReadonlySet<number>): Promise<number> {
  for (let tries = 0; tries < 200; tries += 1) {
    const port = 20_000 + Math.floor(Math.random() * 12_000);
    if (!taken.has(port) && (await reserve(port)) && (await canListen(port))) return port;
  }
  throw new Error('no free port was found between 20000 and 32000');
}

/** The UDP port with the same number serves as a lock between processes, which the system releases at their end. */
async function reserve(port: number): Promise<boolean> {
  const lock = createSocket('udp4').unref();
  try {
    await once(lock.bind(port, '127.0.0.1'), 'listening');
    return true;
  } catch {
    lock.close();
    return false;
  }
}
