/** A tile with one key, in the form that suits its type and its stored settings. */
import { type ReactNode, useState } from 'react';
import { DEFAULT_BUCKET_MS } from '../../../base/limits.js';
import { formatDuration, parseDuration } from '../../../base/units.js';
import type { KeySettings } from '../../../client/index.js';
import { useClient, useLive } from '../../ui/hooks.js';
import { CardContent, figureOf } from '../board-cards.js';
import type { Item } from '../board-layout.js';
import { chooseRange } from '../ranges.js';
import { type Subscribe, useSubscription } from '../subscription.js';
import { type KeyTile, misfitOf } from './board-document.js';
import { FigureTile, periodText, WideTile } from './tile-frame.js';

const SETTINGS_MS = 3000;
/** Keys of these types do not exist while they are 0, empty or off. */
export const IDLE_TYPES: readonly unknown[] = ['gauge', 'presence', 'set', 'peak', 'flag'];

export function KeyTileView({ tile }: { readonly tile: KeyTile }): ReactNode {
  const { db } = useClient();
  // The settings stay while the node does not answer. Null stands for a missing key.
  const [settings, setSettings] = useState<KeySettings | null>();
  const [wasFound, setFound] = useState(false);
  const { error } = useLive(
    async () => {
      const stored = await db.settings(tile.key);
      if (stored !== undefined) setFound(true);
      setSettings((last) => {
        const type = last?.type ?? tile.type;
        return stored ?? (IDLE_TYPES.includes(type) ? { type: type as string } : null);
      });
    },
    [tile.key],
    SETTINGS_MS,
  );
  if (!settings)
    return <FigureTile tile={tile} error={settings === null ? `there is no key "${tile.key}" now` : error} />;
  const item = { ...settings, name: tile.key };
  const misfit = misfitOf(tile, item.type);
  const subscribe = subscriptionOf(item, tile);
  if (subscribe !== undefined && misfit !== undefined) return <FigureTile tile={tile} error={misfit} />;
  if (subscribe !== undefined)
    return <LiveFigure key={JSON.stringify(item)} tile={tile} subscribe={subscribe} wasFound={wasFound} />;
  return (
    <WideTile tile={tile} error={misfit}>
      <CardContent key={item.type} item={item} choice={{ ...chooseRange([]), choose: () => undefined }} />
    </WideTile>
  );
}

interface LiveProps {
  readonly tile: KeyTile;
  readonly subscribe: Subscribe<number | string>;
  readonly wasFound: boolean;
}

/** The node cannot tell an idle key from a misspelt one, so 0 is on target only once the page has found the key. */
function LiveFigure({ tile, subscribe, wasFound }: LiveProps): ReactNode {
  const { value, error, isOld } = useSubscription(subscribe);
  const [hasCounted, setCounted] = useState(false);
  if (!hasCounted && typeof value === 'number' && value !== 0) setCounted(true);
  const data = wasFound || hasCounted ? (isOld ? 'some' : 'all') : 'idle';
  return (
    <FigureTile tile={tile} period={periodText(tile)} value={value} error={error} data={data}>
      {data === 'idle' && <p className="note">no such key so far</p>}
    </FigureTile>
  );
}

function subscriptionOf(item: Item, { today, span = '' }: KeyTile): Subscribe<number | string> | undefined {
  const { name, type, scale = 0, bucket = DEFAULT_BUCKET_MS, keep = 0 } = item;
  if (type === 'presence') return (db, to, options) => db.presence(name).subscribeCount(to, options);
  if (type !== 'window') return figureOf(item);
  return (db, to, options) => {
    const window = db.window(name, scale === 0 ? {} : { scale });
    if (today !== undefined) return window.subscribeToday(to, today, options);
    const ms = parseDuration(span) ?? 0;
    if (ms === 0 || ms % bucket !== 0 || ms > keep)
      throw new Error(`span must be a multiple of ${formatDuration(bucket)}, up to ${formatDuration(keep)}`);
    return window.subscribe(({ sums }) => to(Number(sums.reduce((a, b) => a + b).toFixed(scale))), ms, bucket, options);
  };
}
