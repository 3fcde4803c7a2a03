/** The first release listed the methods of a custom type in one array. Separate from deprecated.ts, for clients. */
import type { Method, Methods } from './methods.js';
import type { ShapeName } from './operands.js';

export interface MethodList {
  /** @deprecated Use `writes` and `reads`. */
  readonly methods?: readonly {
    readonly method: string;
    readonly code: number;
    readonly shape: ShapeName;
    readonly kind: 'read' | 'write';
  }[];
}

export function withListedMethods({ methods = [], ...present }: Methods & MethodList): Methods {
  const listed = (wanted: string): Record<string, Method> =>
    Object.fromEntries(
      methods.filter(({ kind }) => kind === wanted).map(({ method, code, shape }) => [method, { code, takes: shape }]),
    );
  return { writes: listed('write'), reads: listed('read'), ...present };
}
