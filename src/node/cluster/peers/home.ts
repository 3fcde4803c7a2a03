/** Identifies where a process runs, so that peers recognise it after a restart (sync/membership/rivals.ts). */
import { createHash } from 'node:crypto';
import { hostname } from 'node:os';
import type { ListenAddress } from '../../runtime/config.js';

const HOME_CHARACTERS = 12;

/** @param listen the configured address, because a port that the system selects changes with each start */
export function homeOf(region: string, listen: ListenAddress | undefined, folder: string | undefined): string {
  const place = JSON.stringify([region, hostname(), listen?.host, listen?.port, folder]);
  return createHash('sha256').update(place).digest('base64url').slice(0, HOME_CHARACTERS);
}
