/** Shows the region as one: a grid of its partitions, its nodes with their shares, and the moves between them. */
import { type ReactNode, useState } from 'react';
import { formatBytes } from '../../base/units.js';
import type { PartitionHolder, PartitionsStatus } from '../../sync/partitions/overview.js';
import { copiesOf, describeBalance, describeLayout } from '../../sync/partitions/overview-text.js';
import { count, reasonOf } from '../format.js';
import { request } from '../request.js';
import { Card, Glossary, StackingTable, variable } from '../ui/cards.js';

const TITLES = ['node', 'state', 'weight', 'partitions', 'keys', 'memory'] as const;
/** Consecutive multiples of this angle give hues that are far apart. */
const GOLDEN_ANGLE = 137.5;
const WORDS = {
  square: 'a partition: a share of the keys. It has a stripe for each node of this region that holds a copy',
  'pale stripe': 'the copy does not serve: it is being fetched, loaded or dropped, or its node is down',
  'dashed border': 'the partition moves, or waits for its move',
  yellow: 'the region has too few copies of the partition',
  red: 'no node serves the partition, so requests for its keys fail',
};

export function PartitionsCard({ status, region }: { status: PartitionsStatus; region: string }): ReactNode {
  const [failure, setFailure] = useState('');
  const { keys, moves, paused, progress } = status;
  const near = status.nodes.filter((one) => one.region === region);
  const label = paused ? 'Resume moves' : 'Pause moves';
  const toggle = (): void =>
    void request(`./v1/admin/partitions/${paused ? 'resume' : 'pause'}`, {}).then(
      () => setFailure(''),
      (error: unknown) => setFailure(`${label} failed: ${reasonOf(error)}`),
    );
  const running = moves
    .filter(({ state }) => state === 'copying')
    .map((move) => `${move.partition}: ${move.from} → ${move.to}, ${Math.floor(100 * move.progress)} %`);
  return (
    <Card title="Partitions" className="wide partitions">
      <p data-partitions="summary">
        {`${count(keys)} ${keys === 1 ? 'key' : 'keys'} in ${describeLayout(status)}, ${formatBytes(status.bytes)} in all: ${describeBalance(status)}.`}
      </p>
      <progress aria-label="progress of the rebalance" value={progress} hidden={moves.length === 0} />
      <ul className="partition-grid">
        {Array.from({ length: status.count }, (_, one) => (
          <Square key={one} status={status} near={near} partition={one} />
        ))}
      </ul>
      <StackingTable name="holders" className="figures" titles={TITLES} rows={near.map(holderRow)} />
      <p className="note">{running.join(' · ')}</p>
      <div className="buttons">
        <button data-action="pause" onClick={toggle}>
          {label}
        </button>
      </div>
      <p className="note" aria-live="polite">
        {failure}
      </p>
      <Glossary words={WORDS} />
    </Card>
  );
}

function Square({
  status,
  near,
  partition,
}: {
  status: PartitionsStatus;
  near: readonly PartitionHolder[];
  partition: number;
}): ReactNode {
  const copies = copiesOf(status, partition);
  const fault = (['lost', 'unavailable', 'underReplicated'] as const).find((one) => status[one].includes(partition));
  const title = `partition ${partition}: ${copies.map(({ node, state }) => `${node} ${state}`).join(', ') || 'lost'}`;
  const isMoving = status.moves.some((move) => move.partition === partition);
  return (
    <li title={title} aria-label={title} data-fault={fault} data-moving={isMoving ? '' : undefined}>
      {partition}
      <div>
        {near.flatMap(({ node }, at) =>
          copies
            .filter((one) => one.node === node)
            .map(({ state }) => <Stripe key={node + state} at={at} state={state} />),
        )}
      </div>
    </li>
  );
}

/** A mark in the colour of a node. @param at the position of the node in its region */
function Stripe({ at, state }: { readonly at: number; readonly state: string }): ReactNode {
  return <span className="stripe" data-state={state} style={variable('node-hue', 160 + at * GOLDEN_ANGLE)} />;
}

function holderRow(holder: PartitionHolder, at: number) {
  const { node, isUp, ending, weight, partitions, keys } = holder;
  const name = (
    <span>
      <Stripe at={at} state="serving" /> {node}
    </span>
  );
  const figures = [weight, Object.values(partitions).flat().length, keys].map(count);
  return {
    key: node,
    attributes: { 'data-holder': node },
    cells: [{ children: name }, isUp ? (ending ?? 'up') : 'down', ...figures, formatBytes(holder.bytes)],
  };
}
