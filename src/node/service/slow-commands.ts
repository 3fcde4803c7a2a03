/** The answer of `/v1/admin/slowlog`: the last slow commands of clients (slow-log.ts). */

export interface SlowCommand {
  /** When it began, in milliseconds since 1970. */
  readonly at: number;
  readonly durationMs: number;
  /** The data type, `store` for methods of the store, or a protocol with operations of its own, such as `redis`. */
  readonly type: string;
  readonly method: string;
  /** For a query, its collection or prefix. Empty for commands that name several keys, such as transactions. */
  readonly key: string;
  /** The address of the client. */
  readonly from: string;
}

export interface SlowCommands {
  readonly thresholdMs: number;
  /** Number of slow commands since the node started. */
  readonly count: number;
  /** The last ones, the newest first. */
  readonly commands: readonly SlowCommand[];
}
