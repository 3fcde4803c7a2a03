/** The boxes and tables of the pages that show the state of the cluster. */
import type { ComponentProps, CSSProperties, ReactNode } from 'react';

export function Card({ title, className = 'wide', children, ...attributes }: ComponentProps<'section'>): ReactNode {
  return (
    <section className={`card ${className}`.trimEnd()} {...attributes}>
      <h2>{title}</h2>
      {children}
    </section>
  );
}

interface StackingRow {
  readonly key: string | number;
  readonly attributes?: object;
  /** A cell is a text, or the properties of its element. */
  readonly cells: readonly (string | (ComponentProps<'td'> & { readonly 'data-cell'?: string }))[];
}

interface StackingProps {
  readonly name: string;
  readonly titles: readonly string[];
  readonly rows: readonly StackingRow[];
  readonly className?: string;
}

/**
 * A table whose rows become blocks on a narrow screen, with each cell below its title. The roles keep it a table for
 * screen readers.
 */
export function StackingTable({ name, titles, rows, className = '' }: StackingProps): ReactNode {
  return (
    <table role="table" className={`stacking ${className}`.trimEnd()} data-list={name}>
      <thead role="rowgroup">
        <tr role="row">
          {titles.map((title) => (
            <th key={title} role="columnheader" scope="col">
              {title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody role="rowgroup">
        {rows.map(({ key, attributes, cells }) => (
          <tr key={key} role="row" {...attributes}>
            {cells.map((cell, at) => (
              <td
                key={at}
                role="cell"
                data-title={titles[at]}
                {...(typeof cell === 'string' ? { children: cell } : cell)}
              />
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** The terms that a card uses, initially collapsed. */
export function Glossary({ words }: { readonly words: Readonly<Record<string, string>> }): ReactNode {
  return (
    <details>
      <summary>What these words mean</summary>
      <dl>
        {Object.entries(words).flatMap(([word, meaning]) => [
          <dt key={word}>{word}</dt>,
          <dd key={meaning}>{meaning}</dd>,
        ])}
      </dl>
    </details>
  );
}

/** An item of a list of the class `bars`. @param part the share of the whole width */
export function Bar({
  name,
  label,
  part,
  figure,
}: {
  name?: string;
  label: string;
  part: number;
  figure: string;
}): ReactNode {
  return (
    <li data-name={name}>
      <span>{label}</span>
      <i style={variable('part', part)} />
      <b>{figure}</b>
    </li>
  );
}

/** A style that sets a custom property. */
export function variable(name: string, value: number): CSSProperties {
  return { [`--${name}`]: String(value) };
}
