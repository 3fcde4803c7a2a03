/**
 * Surrounds a page with the parts that follow `/status`: the health sentence and the head, which all pages have, and
 * the cards of single pages. During `merganser demo`, some cards also use the HTTP interface of the demo.
 */
import { type ReactNode, useEffect, useMemo, useState } from 'react';
import type { DemoState } from '../../cli/demo/demo-state.js';
import { CutOffContext } from '../board/completeness.js';
import { whenCallsExist } from '../call-centre.js';
import { CallCentreBoard } from '../demo-cards/call-centre-board.js';
import { HealCard } from '../demo-cards/heal-card.js';
import { RegionsCard } from '../demo-cards/regions-card.js';
import { Demo } from '../demo.js';
import { cutOffFrom, verdictOn, withDelay } from '../health.js';
import { reloadIfRefused } from '../login.js';
import { remedyOf } from '../remedies.js';
import { follow, type Status } from '../status.js';
import { useClient } from '../ui/hooks.js';
import { ActionsCard } from './actions-card.js';
import { Head } from './head.js';
import { HistoryCard } from './history-card.js';
import { ObjectsCard } from './objects-card.js';
import { PartitionsCard } from './partitions-card.js';
import { PeersCard } from './peers-card.js';
import { LeasesCard } from './leases-card.js';
import { SlowCard } from './slow-card.js';
import { OVERVIEW_BOARD, OverviewBoard } from '../board/stored/stored-board.js';

const STATUS_INTERVAL_MS = 500;

/** `now` is undefined while the server does not answer, and `last` keeps its last answer. */
interface Followed<T> {
  readonly now: T | undefined;
  readonly last: T | undefined;
  readonly isSlow?: boolean;
}

interface Props {
  readonly page: string;
  readonly nav: ReactNode;
  readonly children: ReactNode;
}

/** Its polling never ends, so it must stay mounted. */
export function MonitoredPage({ page, nav, children }: Props): ReactNode {
  const { db, permissions } = useClient();
  const [node, setNode] = useState<Followed<Status>>();
  const [demoState, setDemoState] = useState<Followed<DemoState>>();
  const [demo, setDemo] = useState<Demo>();
  const [hasCalls, setHasCalls] = useState(false);
  useEffect(() => {
    follow<Status>(STATUS_INTERVAL_MS, () => './status', {
      show(now, isSlow) {
        setNode((before) => ({ now, last: now ?? before?.last, isSlow }));
        if (now === undefined) void reloadIfRefused();
      },
      showDelay: () => setNode((before) => before && { ...before, isSlow: true }),
    });
    // A subscription would time out while the node is unreachable, so it waits for an answer.
    const begin = (): void =>
      setDemo(new Demo(db, (now) => setDemoState((before) => ({ now, last: now ?? before?.last }))));
    const stop = db.on('connected', () => {
      stop();
      begin();
    });
    whenCallsExist(db, () => setHasCalls(true));
  }, [db]);
  const status = node?.last;
  const demoProps = demo && demoState?.last && { demo, state: demoState.last, isStale: demoState.now === undefined };
  const cutOff = demoState?.now && status ? cutOffFrom(status.region, demoState.now).join() : '';
  const cutOffRegions = useMemo(() => cutOff.split(',').filter(Boolean), [cutOff]);
  return (
    <CutOffContext value={cutOffRegions}>
      {/* The page Cluster shows the node's own view, which is newer than the demo's last comparison. */}
      <Health node={node} demo={page === 'cluster' ? undefined : demoState?.now} />
      <Head status={status} />
      {nav}
      <div className="body" data-stale={node !== undefined && node.now === undefined ? '' : undefined}>
        {page === 'overview' && demoProps && status && (
          <>
            <RegionsCard {...demoProps} own={status.region} />
            <HealCard {...demoProps} />
          </>
        )}
        {children}
        {page === 'overview' && (
          <>
            {permissions.allows('read', OVERVIEW_BOARD) && <OverviewBoard />}
            {hasCalls && <CallCentreBoard />}
            <HistoryCard status={status} />
            {status && <SlowCard total={status.clients.slowCommands} />}
          </>
        )}
        {page === 'objects' && status && <ObjectsCard objects={status.objects} />}
        {page === 'cluster' && status && (
          <>
            {status.partitions && <PartitionsCard status={status.partitions} region={status.region} />}
            <PeersCard status={status} />
            <LeasesCard />
            {permissions.isAdmin && <ActionsCard status={status} />}
          </>
        )}
      </div>
    </CutOffContext>
  );
}

/** One sentence, and then the problems that the node reports, each with a link to its remedy. */
function Health({ node, demo }: { node: Followed<Status> | undefined; demo: DemoState | undefined }): ReactNode {
  const verdict = node && verdictOn(node.now, demo);
  const { mood, text = 'Connecting to the node …' } =
    (verdict && node?.isSlow && node.now ? withDelay(verdict) : verdict) ?? {};
  // A node calls every peer that it cannot reach down. The demo knows better, and shows the cause.
  const problems = (node?.now?.problems ?? []).filter((text) => demo === undefined || !text.includes(' is down'));
  return (
    <section className={`health ${mood ?? ''}`.trimEnd()} role="status" data-mood={mood}>
      <p>{text}</p>
      <ul data-list="problems" hidden={problems.length === 0}>
        {problems.map((problem, at) => (
          <li key={at} data-problem={problem}>
            {problem} <a href={remedyOf(problem)}>What to do</a>
          </li>
        ))}
      </ul>
    </section>
  );
}
