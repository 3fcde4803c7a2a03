/** How a front end names a write that must count once (once.ts). A write without a name is simply executed. */
import type { Sha256 } from '../../../writes/id-hash.js';
import type { WriteOperation } from '../../../writes/write-operations.js';

/** The id that a program has given. naming.ts says which writes with that id are the same. */
export interface IdName {
  readonly kind: 'id';
  /** Whose ids these are; empty for administrators and embedded programs. */
  readonly owner: string;
  readonly id: string;
  readonly scope: string | undefined;
  readonly sha256?: Sha256;
  /** The hash of a whole HTTP request, by which release 0.9 recognises its retry. */
  readonly request?: string | undefined;
}

/** A correction, or an HTTP request that only an equal one repeats. */
interface Hash {
  readonly kind: 'hash';
  readonly hash: string;
}

export type HashedName = IdName | Hash;

export type WriteName =
  | HashedName
  /** A write that the SDK has already sent on another connection. `sinceDot` is this node's dot when the present one began. */
  | { readonly kind: 'repetition'; readonly session: string; readonly write: number; readonly sinceDot: number };

/** What a write does. Only an id refers to it. */
export interface WriteContent {
  readonly operations: readonly WriteOperation[];
  /** As former-names.ts needs them. */
  readonly keys: readonly string[];
}

export const NO_CONTENT: WriteContent = { operations: [], keys: [] };

export type Outcome = 'executed' | 'duplicate';
