/** Numbers the operations of all protocols, so that counting one costs an array access. The SDK's methods come first. */
import { CODES, methodWithCode } from '../../protocol/methods.js';

export interface OperationName {
  /** A data type, `store`, or a protocol with operations of its own, such as `redis`. */
  readonly type: string;
  readonly method: string;
}

const names: OperationName[] = [];
const codes = new Map<string, number>();

/** Codes are never freed, so the name must come from a table, and not from a client. */
export function operationCode(type: string, method: string): number {
  const name = `${type} ${method}`;
  if (!codes.has(name)) codes.set(name, CODES + names.push({ type, method }) - 1);
  return codes.get(name) as number;
}

export function operationName(code: number): OperationName {
  const { type = 'store', method = '' } = (code < CODES ? methodWithCode(code) : names[code - CODES]) ?? {};
  return { type, method };
}
