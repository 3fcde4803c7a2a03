/** The button that deletes all keys with a prefix, after it has shown their number. */
import { type ReactNode, useState } from 'react';
import { isWholePrefix } from '../../base/prefix.js';
import { FormDialog } from '../ui/form.js';
import { useAction, useClient } from '../ui/hooks.js';
import { Problem } from '../ui/widgets.js';

export function DeletePrefix({ prefix }: { readonly prefix: string }): ReactNode {
  const { db, permissions } = useClient();
  const [counted, setCounted] = useState<{ readonly prefix: string; readonly keys: number }>();
  const { run, isBusy, error } = useAction();
  if (!isWholePrefix(prefix) || !permissions.allowsAll('delete', prefix)) return null;
  const count = async (): Promise<void> =>
    setCounted({ prefix, keys: (await db.deletePrefix(prefix, { dryRun: true })).deleted });
  const submit = async ([typed]: readonly unknown[]): Promise<void> => {
    if (typed !== prefix) throw new Error(`type ${prefix} to confirm; nothing was deleted`);
    await db.deletePrefix(prefix);
  };
  return (
    <>
      <button disabled={isBusy} onClick={() => run(count)}>
        Delete all
      </button>
      <Problem error={error} />
      {counted?.prefix === prefix && (
        <FormDialog
          title={`Delete ${counted.keys} keys`}
          note={`All keys that begin with ${prefix} will be deleted in all regions. Once begun, this cannot be cancelled.`}
          action="Delete"
          inputs={[{ label: 'Type the prefix to confirm', kind: 'line' }]}
          submit={submit}
          close={() => setCounted(undefined)}
        />
      )}
    </>
  );
}
