/** All keys of a prefix as live tiles. */
import { memo, type ReactNode, useState } from 'react';
import { useClient, useLive } from '../ui/hooks.js';
import { currentRoute, go, hrefOf } from '../ui/route.js';
import { Loading, Problem } from '../ui/widgets.js';
import { CardContent, figureOf } from './board-cards.js';
import { BoardLayout, type Item, type Layout } from './board-layout.js';
import { chooseRange } from './ranges.js';
import { Tile } from './tiles.js';

const LAYOUT_MS = 3000;

/** The address keeps the period, so that a wall has it after a restart. */
function choose(range: string): void {
  go('board', { ...currentRoute().params, range });
}

export const PrefixBoard = memo(function PrefixBoard({
  prefix,
  range,
}: {
  readonly prefix: string;
  readonly range: string | undefined;
}): ReactNode {
  const { db } = useClient();
  const [reader] = useState(() => new BoardLayout(db, prefix));
  // The tiles stay while the node does not answer.
  const [layout, setLayout] = useState<Layout>();
  const { error } = useLive(async () => setLayout(await reader.read()), [prefix], LAYOUT_MS);
  if (layout === undefined) return error === undefined ? <Loading /> : <Problem error={error} />;
  const { items, windows, isCrowded } = layout;
  const choice = { ...chooseRange(windows, range), choose };
  if (items.length === 0)
    return <p className="note">No key begins with this text yet. New keys appear by themselves.</p>;
  const labelOf = ({ name }: Item): string => name.slice(prefix.length) || name || 'All keys';
  const linkOf = ({ name, type }: Item): string =>
    type === 'folder' ? hrefOf('board', { prefix: name }) : hrefOf('data', { prefix, key: name });
  return (
    <>
      <div className="board-figures">
        {items.map((item) => {
          const subscribe = figureOf(item);
          return (
            subscribe && (
              <Tile key={JSON.stringify(item)} name={item.name} label={labelOf(item)} subscribe={subscribe} />
            )
          );
        })}
      </div>
      <div className="board-cards">
        {items
          .filter((item) => figureOf(item) === undefined)
          .map((item) => (
            <section key={JSON.stringify(item)} className="card" data-tile={item.name}>
              <h2>
                <a href={linkOf(item)}>{labelOf(item)}</a>
              </h2>
              <CardContent item={item} choice={choice} />
            </section>
          ))}
      </div>
      {isCrowded && <p className="note">There are too many keys for a tile each. A longer prefix shows single ones.</p>}
    </>
  );
});
