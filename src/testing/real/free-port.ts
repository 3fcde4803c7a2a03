/** Finds ports for test processes that must restart on the same port, and so cannot let the system choose one. */
import { canListen } from '../../node/runtime/can-listen.js';

/**
 * Returns a random free port that is not in `taken`. The port is below the system's ephemeral range, so that no
 * outgoing connection can occupy it while its server restarts.
 */
export async function freePort(taken: ReadonlySet<number>): Promise<number> {
  for (let tries = 0; tries < 200; tries += 1) {
    const port = 20_000 + Math.floor(Math.random() * 12_000);
    if (!taken.has(port) && (await canListen(port))) return port;
  }
  throw new Error('no free port was found between 20000 and 32000');
}
