/** Small parts that several pages show. React inserts all data as text. */
import type { ReactNode } from 'react';
import { reasonOf } from '../format.js';

export function Loading(): ReactNode {
  return (
    <p className="note loading" aria-busy="true">
      Loading …
    </p>
  );
}

export function Problem({
  error,
  role = 'alert',
}: {
  readonly error: unknown;
  readonly role?: 'alert' | 'status';
}): ReactNode {
  return (
    error !== undefined && (
      <p className="problem" role={role}>
        {reasonOf(error)}
      </p>
    )
  );
}

/** A table that scrolls sideways within its card. */
export function Grid({
  titles,
  children,
}: {
  readonly titles: readonly ReactNode[];
  readonly children: ReactNode;
}): ReactNode {
  return (
    <div className="grid">
      <table>
        <thead>
          <tr>
            {titles.map((title, i) => (
              <th key={i} scope="col">
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  );
}

interface PagerProps<T> {
  /** The cursors that led to this page. */
  readonly cursors: readonly T[];
  readonly next: T | undefined;
  readonly turn: (cursors: readonly T[]) => void;
}

export function Pager<T>({ cursors, next, turn }: PagerProps<T>): ReactNode {
  return (
    <div className="buttons">
      {cursors.length > 0 && (
        <button data-page="previous" onClick={() => turn(cursors.slice(0, -1))}>
          Previous
        </button>
      )}
      {next !== undefined && (
        <button data-page="next" onClick={() => turn([...cursors, next])}>
          Next
        </button>
      )}
    </div>
  );
}

export function Bars({ values, label }: { readonly values: readonly number[]; readonly label: string }): ReactNode {
  const highest = Math.max(Number.MIN_VALUE, ...values);
  return (
    <svg
      className="sparkline"
      viewBox={`0 0 ${values.length} 1`}
      preserveAspectRatio="none"
      role="img"
      aria-label={label}
    >
      {values.map((value, x) => {
        const height = Math.max(0.03, value / highest);
        return <rect key={x} x={x} y={1 - height} width={0.8} height={height} />;
      })}
    </svg>
  );
}
