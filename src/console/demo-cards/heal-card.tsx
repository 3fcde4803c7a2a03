/**
 * Shows the cost of a network partition in the demo. While links are *cut*, the card shows the writes on each side.
 * After they are *healed*, it shows the data transferred in each direction, compared with sending each write
 * individually. The figures come from the nodes' own counters (the demo's heal-report.ts).
 */
import type { ReactNode } from 'react';
import { formatBytes } from '../../base/units.js';
import type { Direction, HealReport } from '../../cli/demo/demo-state.js';
import { count, lag } from '../format.js';
import { Bar, Card, Glossary, StackingTable } from '../ui/cards.js';
import type { DemoProps } from './regions-card.js';

const TITLES = ['from → to', 'missing writes', 'cells', 'frames', 'sent', 'one by one'] as const;

const WORDS = {
  'missing writes': 'The writes of clients in the first region that the second one lacked when the cut was healed.',
  cells: 'The keys, fields and elements that were sent. Each is sent once, however often it was written.',
  frames: 'The messages that carried these cells.',
  sent: 'All bytes on this link while the regions caught up.',
};

const INTRO_TEXT =
  'Cut the regions in two, let both halves write, and heal the cut: each region then receives only the writes that it lacks, and this card shows how many bytes that took.';

export function HealCard({ demo, state: { apart, healed }, isStale }: DemoProps): ReactNode {
  const written = Object.entries(apart?.writes ?? {}).map(([region, n]) => `${region} ${count(n)}`);
  const cutText = apart && `Cut for ${lag(apart.forMs)}; client requests since then: ${written.join(', ')}`;
  return (
    <Card title="Data sent when a cut is healed" className="wide heal" data-stale={isStale ? '' : undefined}>
      <p className="note" data-apart={apart === undefined ? 'no' : 'yes'}>
        {cutText ?? (healed === undefined ? INTRO_TEXT : headline(healed))}
      </p>
      {healed && <Report healed={healed} />}
      <div className="buttons">
        <button data-play="" onClick={() => void demo.play()}>
          <kbd>p</kbd>Cut in two, write, heal
        </button>
        <button data-burst="" onClick={() => void demo.burst()}>
          <kbd>b</kbd>Write 20,000 times in every region
        </button>
      </div>
    </Card>
  );
}

function Report({ healed }: { readonly healed: HealReport }): ReactNode {
  const rows = healed.directions.filter(({ lacked, cells }) => lacked + cells > 0).map(directionRow);
  const fullWidth = Math.max(1, healed.bytes, healed.bytesIfSentSingly);
  const bar = (label: string, n: number): ReactNode => (
    <Bar label={label} part={n / fullWidth} figure={formatBytes(n)} />
  );
  return (
    <>
      <StackingTable name="heal" className="figures" titles={TITLES} rows={rows} />
      <ul className="bars two">
        {bar('sent', healed.bytes)}
        {bar('the same writes, one by one', healed.bytesIfSentSingly)}
      </ul>
      <p className="note">
        One by one: the bytes that the client sent for each write, without key names, once per region that lacked it. A
        region sends data even if none of its own writes are missing: it passes on those of others, and new ones.
      </p>
      <Glossary words={WORDS} />
    </>
  );
}

function headline({ apartMs, tookMs }: HealReport): string {
  const took =
    tookMs === undefined ? 'some regions still lack writes' : `${lag(tookMs)} later all regions had all writes`;
  return `Cut for ${lag(apartMs)}, then healed: ${took}`;
}

function directionRow({ from, to, lacked, cells, frames, bytes: sent, bytesIfSentSingly }: Direction) {
  return {
    key: `${from}-${to}`,
    attributes: { 'data-direction': `${from}-${to}` },
    cells: [
      `${from} → ${to}`,
      ...[lacked, cells, frames].map(count),
      formatBytes(sent),
      formatBytes(bytesIfSentSingly),
    ],
  };
}
