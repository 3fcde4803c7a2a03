/** Finds ports for the demo's regions: the requested ones, or else the next free ones. */
import { MerganserError } from '../../base/error.js';
import { canListen } from '../../node/runtime/can-listen.js';

const MAX_PORT = 65_535;

export async function freePorts(first: number, count: number): Promise<number[]> {
  const ports: number[] = [];
  for (let port = first; port <= MAX_PORT && ports.length < count; port += 1) {
    if (await canListen(port)) ports.push(port);
  }
  if (ports.length < count)
    throw new MerganserError('ADDRESS_IN_USE', `no ${count} free ports were found from ${first} on`);
  return ports;
}
