/**
 * The regions of the demo and the links between them: a picture in which the user can cut links, and a table with the
 * state of each region.
 */
import { type ReactNode, useEffect } from 'react';
import type { DemoState, LinkState, RegionState } from '../../cli/demo/demo-state.js';
import type { Demo } from '../demo.js';
import { count } from '../format.js';
import { hueOf } from '../hue.js';
import { layoutOf, type Place } from '../layout.js';
import { Card, variable } from '../ui/cards.js';

const RADIUS = 30;

export interface DemoProps {
  readonly demo: Demo;
  readonly state: DemoState;
  /** Whether the demo has stopped answering. */
  readonly isStale: boolean;
}

/** @param own the region of this page */
export function RegionsCard({ demo, state, isStale, own }: DemoProps & { readonly own: string }): ReactNode {
  const { links, regions } = state;
  useEffect(() => {
    const listener = (event: KeyboardEvent): void => handleShortcut(event, demo, links, own);
    document.addEventListener('keydown', listener);
    return () => document.removeEventListener('keydown', listener);
  }, [demo, links, own]);
  const ownLinks = links.filter(({ ends }) => ends.includes(own));
  const working = ownLinks.filter(({ cut }) => !cut);
  const toggleIsolation = (): void =>
    (working.length > 0 ? working : ownLinks).forEach((link) => void demo.toggle(link));
  return (
    <Card title="Regions and the links between them" className="wide regions" data-stale={isStale ? '' : undefined}>
      <p className="note">
        Each region counts the phone calls of a simulated call centre, and sends its changes to the others. Cut a region
        off, and the counts drift apart. Heal its links, and they become equal again. The table shows the last
        comparison, and the tiles below are live.
      </p>
      <div className="split">
        <Picture demo={demo} state={state} />
        <div>
          <table className="figures">
            <thead>
              <tr>
                {['region', 'phone calls counted', 'still lacks', 'hash of all its data'].map((title) => (
                  <th key={title}>{title}</th>
                ))}
              </tr>
            </thead>
            <tbody>
              {regions.map((one) => (
                <Row key={one.region} state={one} isOwn={one.region === own} />
              ))}
            </tbody>
          </table>
          <div className="buttons">
            {links.map((link, at) => (
              <button
                key={link.name}
                className={link.cut ? 'cut' : undefined}
                data-link={link.name}
                data-cut={link.cut}
                onClick={() => void demo.toggle(link)}
              >
                <kbd>{(at + 1) % 10}</kbd>
                <span>{`${link.cut ? 'Heal' : 'Cut'} ${link.ends.join('–')}`}</span>
              </button>
            ))}
            <button data-isolate={own} onClick={toggleIsolation}>
              <span>{working.length === 0 ? 'Rejoin' : 'Isolate'}</span>
              {` ${own}`}
            </button>
            <button className="danger" data-kill={own} onClick={() => void demo.kill(own)}>
              <kbd>k</kbd>
              {`Kill ${own}`}
            </button>
          </div>
        </div>
      </div>
    </Card>
  );
}

function Picture({ demo, state: { links, regions } }: Omit<DemoProps, 'isStale'>): ReactNode {
  const { width, height, places } = layoutOf(regions.length);
  const placeOf = (name: string): Place => places[regions.findIndex(({ region }) => region === name)] as Place;
  const drawLink = (link: LinkState): ReactNode => {
    const [from, to] = [placeOf(link.ends[0]), placeOf(link.ends[1])];
    const [x, y] = [(from.x + to.x) / 2, (from.y + to.y) / 2];
    const line = { x1: from.x, y1: from.y, x2: to.x, y2: to.y };
    const isDown = regions.some(({ region, running }) => !running && link.ends.includes(region));
    const outage = link.cut ? 'cut' : isDown ? 'down' : undefined;
    return (
      <g
        key={link.name}
        className={outage === undefined ? 'link' : `link ${outage}`}
        onClick={() => void demo.toggle(link)}
      >
        {/* Invisible, but wide, so that the link is easy to click. */}
        <line className="click-area" {...line} />
        <line className="line" {...line} />
        <rect x={x - 31} y={y - 11} width={62} height={22} rx={11} />
        <text x={x} y={y + 4}>
          {outage ?? `${link.roundTripMs} ms`}
        </text>
      </g>
    );
  };
  return (
    <svg
      className="map"
      role="img"
      aria-label="regions and the links between them, as in the table"
      viewBox={`0 0 ${width} ${height}`}
    >
      {links.map(drawLink)}
      {regions.map(({ region, running }) => (
        <g
          key={region}
          className={running ? 'region' : 'region away'}
          data-hue={region}
          style={variable('hue', hueOf(region))}
        >
          <circle cx={placeOf(region).x} cy={placeOf(region).y} r={RADIUS} />
          <text x={placeOf(region).x} y={placeOf(region).y + 5} className="name">
            {region}
          </text>
        </g>
      ))}
    </svg>
  );
}

function Row({
  state: { region, url, running, calls, lacks, digest },
  isOwn,
}: {
  state: RegionState;
  isOwn: boolean;
}): ReactNode {
  // Link only to a local URL, because the URL is untrusted. The page reads the demo server's port from a key in the
  // database, so any client with write permission can point the page at another server.
  const hasHyperlink = !isOwn && /^http:\/\/127\.0\.0\.1:\d+\/?$/.test(url);
  return (
    <tr data-region={region} className={running ? undefined : 'away'}>
      <td>
        {hasHyperlink ? (
          <a href={url} target={region}>
            {region}
          </a>
        ) : (
          <b>{region}</b>
        )}
      </td>
      <td className="count">{calls === undefined || !running ? '—' : count(calls)}</td>
      <td className={(lacks ?? 0) > 0 ? 'warn' : undefined}>
        {lacks === undefined || !running ? '—' : `${count(lacks)} writes`}
      </td>
      <td className="digest">{running ? (digest?.slice(0, 8) ?? '—') : 'down'}</td>
    </tr>
  );
}

function handleShortcut(event: KeyboardEvent, demo: Demo, links: readonly LinkState[], own: string): void {
  const isTyping = event.target instanceof HTMLInputElement || document.querySelector('dialog') !== null;
  if (event.ctrlKey || event.metaKey || event.altKey || event.repeat || isTyping) return;
  if (event.key === 'p') void demo.play();
  if (event.key === 'b') void demo.burst();
  if (event.key === 'k') void demo.kill(own);
  // The digits 1 to 9 toggle the first nine links, and 0 the tenth. Test for a digit first, because `Number` would read
  // the space bar as 0.
  const link = /^\d$/.test(event.key) ? links[(Number(event.key) + 9) % 10] : undefined;
  if (link !== undefined) void demo.toggle(link);
}
