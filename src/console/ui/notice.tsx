/** What became of the last edit, if there is more to say than that it was saved. It outlives dialogs and pages. */
import type { ReactNode } from 'react';
import { SharedValue, useShared } from './shared-value.js';

const notice = new SharedValue<string | undefined>(undefined);

export function announce(text: string | undefined): void {
  notice.set(text);
}

export function Notice(): ReactNode {
  const text = useShared(notice);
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
