/**
 * A page in the back/forward cache runs no code, but the browser keeps its sockets open and answers their pings. So the
 * client must disconnect when the page is hidden there, or its user would stay present.
 */
type PageEvents = Partial<Pick<EventTarget, 'addEventListener' | 'removeEventListener'>>;

/** Calls `changed` when the page enters or leaves the cache. Returns a function that stops this. Only pages do either. */
export function watchPageCache(changed: (isCached: boolean) => void): () => void {
  const page = globalThis as PageEvents;
  const names = ['pagehide', 'pageshow'];
  const listener = (event: Event): void => {
    if ((event as { persisted?: boolean }).persisted === true) changed(event.type === 'pagehide');
  };
  for (const name of names) page.addEventListener?.(name, listener);
  return () => {
    for (const name of names) page.removeEventListener?.(name, listener);
  };
}
