/** Nobody scrolls a wall, so what does not fit is shown page by page. */
import { createContext, type RefObject, useContext, useEffect, useLayoutEffect, useRef, useState } from 'react';

export const WallContext = createContext(false);

const PAGE_MS = 8000;
/** Elsewhere than on a wall, a table has this many rows. */
const MAX_ROWS = 100;

interface Page {
  /** For the box around the table, whose size the style sheet sets on a wall. */
  readonly room: RefObject<HTMLDivElement | null>;
  readonly from: number;
  readonly to: number;
}

export function useTablePage(rows: number): Page {
  const isWall = useContext(WallContext);
  const room = useRef<HTMLDivElement>(null);
  const [fitting, setFitting] = useState(MAX_ROWS);
  const [turns, setTurns] = useState(0);
  useLayoutEffect(() => {
    const box = room.current as HTMLElement;
    const table = box.querySelector('table') as HTMLTableElement;
    const observer = new ResizeObserver((entries) => {
      const [most, isResized] = [fit(box, table), entries.some(({ target }) => target === box)];
      // The rows of a page affect the height of the head. In the same box, pages only shrink, so that they settle.
      setFitting((before) => (isResized ? most : Math.min(before, most)));
    });
    for (const element of [box, table]) observer.observe(element);
    return () => observer.disconnect();
  }, []);
  useEffect(() => {
    const turn = (): void => void (isInView(room.current as HTMLElement) && setTurns((before) => before + 1));
    const timer = isWall ? setInterval(turn, PAGE_MS) : undefined;
    return () => clearInterval(timer);
  }, [isWall]);
  const from = isWall ? fitting * (turns % Math.max(1, Math.ceil(rows / fitting))) : 0;
  return { room, from, to: Math.min(rows, from + fitting) };
}

/** Shrinks a table that is too wide, and returns the number of rows for which the box has room. */
function fit(box: HTMLElement, table: HTMLTableElement): number {
  table.style.scale = '';
  const [head, row] = Array.from(table.rows, (one) => one.getBoundingClientRect().height);
  if (getComputedStyle(box).position === 'static' || head === undefined || !row) return MAX_ROWS;
  const scale = Math.min(1, box.clientWidth / table.offsetWidth);
  table.style.scale = `${scale}`;
  return Math.max(1, Math.floor((box.clientHeight / scale - head - 1) / row));
}

function isInView(element: HTMLElement): boolean {
  const { top, bottom } = element.getBoundingClientRect();
  return bottom > 0 && top < innerHeight;
}

/** Scrolls through a wall with more tiles than the screen holds. On a phone, its user does that. */
export function useScreenTurns(isWall: boolean): void {
  useEffect(() => {
    const turn = (): void => {
      const isAtEnd = scrollY + innerHeight >= document.documentElement.scrollHeight - 1;
      if (matchMedia('(min-width: 900px)').matches)
        scrollTo({ top: isAtEnd ? 0 : scrollY + 0.7 * innerHeight, behavior: 'smooth' });
    };
    const timer = isWall ? setInterval(turn, 2 * PAGE_MS) : undefined;
    return () => clearInterval(timer);
  }, [isWall]);
}
