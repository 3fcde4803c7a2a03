/** The button that deletes all keys with a prefix, after it has shown their number. */
import type { ReactNode } from 'react';
import { isWholePrefix } from '../../base/prefix.js';
import { type Form, useForms } from '../ui/form.js';
import { useAction, useClient } from '../ui/hooks.js';
import { Problem } from '../ui/widgets.js';

export function DeletePrefix({ prefix }: { readonly prefix: string }): ReactNode {
  const { db, permissions } = useClient();
  const confirmation = (keys: number): Form => ({
    title: `Delete ${keys} keys`,
    note: `All keys that begin with ${prefix} will be deleted in all regions. Once begun, this cannot be cancelled.`,
    action: 'Delete',
    inputs: [{ label: 'Type the prefix to confirm', kind: 'line' }],
    async submit([typed]) {
      if (typed !== prefix) throw new Error(`type ${prefix} to confirm; nothing was deleted`);
      await db.deletePrefix(prefix);
    },
  });
  const [dialog, open] = useForms(`prefix ${prefix}`, { confirmation });
  const { run, isBusy, error } = useAction();
  if (!isWholePrefix(prefix) || !permissions.allowsAll('delete', prefix)) return null;
  const count = async (): Promise<void> =>
    open('confirmation', (await db.deletePrefix(prefix, { dryRun: true })).deleted);
  return (
    <>
      <button disabled={isBusy} onClick={() => run(count)}>
        Delete all
      </button>
      <Problem error={error} />
      {dialog}
    </>
  );
}
