/**
 * The logger of a node, in the interface of pino, so that an embedding application can pass its own. Without one, a
 * node logs nothing.
 */
export interface NodeLog {
  debug(context: object, message: string): void;
  info(context: object, message: string): void;
  warn(context: object, message: string): void;
  error(context: object, message: string): void;
}

function nothing(): void {}

export const silentLog: NodeLog = { debug: nothing, info: nothing, warn: nothing, error: nothing };
