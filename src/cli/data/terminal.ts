/**
 * Where a command for data runs: in a process (process-terminal.ts), or on the console's page "Prompt". The commands
 * reach their node and their user only through it, so they run in a browser too.
 */
import type { MerganserError } from '../../base/error.js';
import type { DataRequest } from './data-request.js';

export interface Sending {
  readonly headers?: Readonly<Record<string, string>>;
  /** Whether the node's work grows with the data, so that a write has no deadline. */
  readonly isLong?: boolean;
}

export interface Terminal {
  /** Errors: the node's; CONNECT_FAILED and its like. */
  send(request: DataRequest, sending?: Sending): Promise<Response>;
  /** Like `send`, for an answer that lasts until the signal aborts. */
  listen(path: string, headers: Readonly<Record<string, string>>, signal: AbortSignal): Promise<Response>;
  /** Whether an error means that no node has answered, or that it cannot serve now. */
  isTransient(error: MerganserError): boolean;
  /** Prints a result. */
  write(output: string | Uint8Array): void;
  /** Prints a remark, which is no part of the result. */
  warn(text: string): void;
  /** Whether a person reads the output, and not a program. */
  readonly isScreen: boolean;
  /** Ends a command that watches, or that deletes many keys. */
  readonly signal: AbortSignal;
  /** The number of keys or documents that are listed without `--limit`; by default all. */
  readonly defaultLimit?: number;
  /** Shows a share from 0 to 1 until it is called without one. */
  showProgress?(share?: number, text?: string): void;
  /** Absent at a prompt, whose input holds the commands. */
  readonly input?: {
    /** Errors: BAD_VALUE. */
    read(): Promise<string>;
    /** Errors: BAD_ARGUMENT if nobody can answer. */
    confirm(consequence: string, question: string): Promise<boolean>;
  };
}
