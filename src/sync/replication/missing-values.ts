/** Describes a replica that was loaded with holes, so that replication keeps them from spreading until they are filled. */
import type { Link } from '../link.js';

/** Tells the operator that the data differs from that of a node. */
export type Report = (node: string, message: string) => void;

export interface MissingValues {
  /** Why the node must not serve yet; undefined once nothing is missing. */
  readonly blocker: string | undefined;
  /** Whether frames from and to a peer must wait. */
  isolates(link: Link): boolean;
  tick(report: Report): void;
}
