/** What a process can prove about the rights that the earlier processes of its node have spent. doubt.ts judges it. */
import type { Replica } from '../../replica/replica.js';
import type { SpendingRecord } from './spending-record.js';

export class Evidence {
  /** Set if the node has a data folder. */
  spendingRecord: SpendingRecord | undefined;
  /** This replica has every confirmed write of its node's processes from this incarnation on (witnesses.ts). */
  witnessedSince: number = Number.POSITIVE_INFINITY;
}

export function evidenceOf(replica: Replica): Evidence {
  return replica.parts.of(Evidence);
}
