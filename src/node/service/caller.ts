/** What a front end gives to `Service.execute`, and what it may get back instead of a result. */
import type { Operation } from '../../protocol/operands.js';
import type { Permissions } from '../access/permissions.js';
import type { Target } from './target.js';

/** The client on whose behalf operations run. One object can serve all its operations. */
export interface Caller<T> {
  readonly permissions: Permissions;
  /** The IP address of the client. */
  readonly address: string;
  /** True for the reads of the console, which would otherwise show its own traffic. */
  readonly isUnrecorded?: boolean;
  /** Whether the present write is answered only once another node has it. */
  readonly awaitsAnotherNode?: boolean;
  /** The keys for which this request has already waited (read-through.ts). */
  readonly loaded?: Set<string> | undefined;
  /** Does the work of an operation that is allowed and has its documents. May return steps. */
  perform(target: Target, operation: Operation): T;
  /** Called after `perform` has taken so long that other clients should be served next. */
  tookLong?(): void;
}

/** Interrupts an operation that needs documents from a backing store. It begins again once they are loaded. */
export class NotLoaded extends Error {
  readonly loading: Promise<unknown>;

  constructor(loading: Promise<unknown>) {
    super('the request waits for a backing store');
    this.loading = loading;
  }
}
