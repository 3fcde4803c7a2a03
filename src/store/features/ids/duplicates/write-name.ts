/** How a front end names a write that must count once (once.ts). A write without a name is simply executed. */
import type { FurtherClaims } from './claims.js';
import type { Sha256 } from '../../../writes/id-hash.js';

export type WriteName =
  /** The id that a program has given. Without a scope, the keys of the write are part of the name. */
  | {
      readonly kind: 'id';
      /** Whose ids these are; empty for administrators and embedded programs. */
      readonly owner: string;
      readonly id: string;
      readonly scope: string | undefined;
      readonly sha256?: Sha256;
    }
  /** A write that the SDK has already sent on another connection. `sinceDot` is this node's dot when the present one began. */
  | { readonly kind: 'repetition'; readonly session: string; readonly write: number; readonly sinceDot: number }
  /** An HTTP request, or a correction. `claim` is called only if the hash is new, and may refuse the write. */
  | { readonly kind: 'hash'; readonly hash: string; readonly claim?: () => FurtherClaims };

export type Outcome = 'executed' | 'duplicate';
