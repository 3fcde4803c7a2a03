/** Runs the edits of a dialog or an editor, and shows why one was refused. */
import { type ReactNode, useEffect, useState } from 'react';
import { MerganserError } from '../../client/index.js';
import { textOf } from '../format.js';
import { useAction, useClient } from '../ui/hooks.js';
import { announce } from '../ui/notice.js';
import { Problem } from '../ui/widgets.js';
import { Conflict, type Edit, save } from './save.js';

export interface Saver {
  readonly save: (edit: Edit) => Promise<void>;
  /** Aborts when the person cancels, or leaves the page. */
  readonly signal: AbortSignal;
}

interface Saving {
  readonly run: (work: (saver: Saver) => Promise<unknown>) => void;
  readonly isBusy: boolean;
  readonly hasConflict: boolean;
  readonly refusal: ReactNode;
}

/** An edit is cancelled when its component goes. */
export function useSaving(): Saving {
  const { db } = useClient();
  const { run, isBusy, error } = useAction();
  const [abort] = useState(() => new AbortController());
  useEffect(() => () => abort.abort(), []);
  const conflict = error instanceof Conflict ? error : undefined;
  const saver = { signal: abort.signal, save: (edit: Edit) => save(db, edit, abort.signal, conflict) };
  const isUnknown = error instanceof MerganserError && error.mayBeDone && !error.message.includes('may be done');
  return {
    run(work) {
      announce(undefined);
      run(() => work(saver));
    },
    isBusy,
    hasConflict: conflict !== undefined,
    refusal: (
      <>
        <Problem error={isUnknown ? `${error.message}; the write may be done` : error} />
        {conflict && (
          <div className="versions">
            <Version title="Stored now" value={conflict.theirs} />
            <Version title="Yours" value={conflict.mine} />
          </div>
        )}
      </>
    ),
  };
}

function Version({ title, value }: { readonly title: string; readonly value: unknown }): ReactNode {
  return (
    <figure aria-label={title}>
      <figcaption>{title}</figcaption>
      <pre className="value">{textOf(value)}</pre>
    </figure>
  );
}
