/**
 * Keeps leases from lapsing at a node that was split, until the whole cluster is. Renewals do not cross between the
 * layouts, so a holder that came over from an old node would otherwise find its lease lapsed, and its members gone.
 *
 * The name of an empty file has the time at which the split began, so the pause survives restarts.
 */
import type { NodeParts } from '../../assembly/node-parts.js';
import type { Folder } from '../../storage/disk.js';
import { LEASE_PAUSE_PREFIX } from '../../storage/folder-swap.js';
import { ignoreErrors } from '../../storage/open-journal.js';

/** The time in which holders can renew after the last node has returned. */
const GRACE_MS = 30_000;
/** A member that never returns must not keep the calls of dead switches for ever. */
const MAX_PAUSE_MS = 3_600_000;

export class LeasePause {
  readonly #host: NodeParts;
  readonly #folder: Folder;
  #incompleteAt = 0;
  #readyAt: number | undefined;

  private constructor(host: NodeParts, folder: Folder) {
    this.#host = host;
    this.#folder = folder;
  }

  static async record(folder: Folder, wall: number): Promise<void> {
    await (await folder.create(LEASE_PAUSE_PREFIX + Math.floor(wall))).close();
    await folder.sync();
  }

  /** Begins the recorded pause, if there is one. */
  static async open(host: NodeParts, folder: Folder): Promise<LeasePause | undefined> {
    const name = (await folder.names()).find((one) => one.startsWith(LEASE_PAUSE_PREFIX));
    const wall = Number(name?.slice(LEASE_PAUSE_PREFIX.length));
    if (Number.isNaN(wall)) return undefined;
    host.engine.leaseSource.pausedAt = wall;
    return new LeasePause(host, folder);
  }

  step(isReady: boolean): void {
    const { driver, engine, replicator } = this.#host;
    const { pausedAt } = engine.leaseSource;
    if (pausedAt === Number.POSITIVE_INFINITY) return;
    const { members, savedMembers } = replicator.membership;
    const lacksMember = savedMembers.expected.length > 0 || [...members.others()].some(({ down }) => down);
    if (isReady) this.#readyAt ??= driver.now();
    if (!isReady || lacksMember) this.#incompleteAt = driver.now();
    const servedMs = driver.now() - (this.#readyAt ?? driver.now());
    if (driver.now() - this.#incompleteAt < GRACE_MS && servedMs < MAX_PAUSE_MS) return;
    engine.leaseSource.pausedAt = Number.POSITIVE_INFINITY;
    void ignoreErrors(this.#folder.remove(LEASE_PAUSE_PREFIX + pausedAt).then(() => this.#folder.sync()));
  }
}
