/** What became of the last edit, if there is more to say than that it was saved. It outlives dialogs and pages. */
import { type ReactNode, useSyncExternalStore } from 'react';

const listeners = new Set<() => void>();
let notice: string | undefined;

export function announce(text: string | undefined): void {
  notice = text;
  for (const listener of listeners) listener();
}

function subscribe(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

export function Notice(): ReactNode {
  const text = useSyncExternalStore(subscribe, () => notice);
  return (
    text !== undefined && (
      <p className="notice outcome" role="status">
        {text}{' '}
        <button className="link" onClick={() => announce(undefined)}>
          Dismiss
        </button>
      </p>
    )
  );
}
