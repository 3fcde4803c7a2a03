/** Asks for a file and how to read it. The labels name the flags of `merganser import`, as the reader's errors do. */
import { type ReactNode, useState } from 'react';
import { FormDialog, type Input } from '../ui/form.js';
import { useClient } from '../ui/hooks.js';

interface Props {
  readonly done: (collection: string, summary: string) => void;
  readonly close: () => void;
}

export function ImportDialog({ done, close }: Props): ReactNode {
  const { db } = useClient();
  const [file, setFile] = useState<File>();
  const [replaces, setReplaces] = useState(false);
  const [share, onProgress] = useState<number>();
  const [abort] = useState(() => new AbortController());
  const inputs: Input[] = [
    { label: 'Collection', kind: 'line', initial: file?.name.replace(/\.\w+$/, '') ?? '' },
    { label: 'Id field (--id)', kind: 'line', hint: 'id' },
    { label: 'Keep as text (--text)', kind: 'line', hint: 'columns, such as zip, code' },
    { label: 'Decimal mark (--decimal)', kind: 'line', hint: 'detected; or point, comma' },
    { label: 'Encoding (--encoding)', kind: 'line', hint: 'detected; or windows-1252' },
  ];
  const submit = async (values: readonly unknown[]): Promise<void> => {
    const [name = '', id, columns, decimal, encoding] = (values as string[]).map((value) => value.trim() || undefined);
    if (decimal !== undefined && decimal !== 'point' && decimal !== 'comma')
      throw new TypeError('the decimal mark is point or comma');
    const { importFile } = await import('./import-file.js');
    const text = columns?.split(',').map((column) => column.trim());
    onProgress(0);
    done(
      name,
      await importFile(db.collection(name), file as File, {
        id,
        text,
        decimal,
        encoding,
        replaces,
        onProgress,
        signal: abort.signal,
      }),
    );
  };
  return (
    <FormDialog
      title="Import a file"
      action="Import"
      inputs={inputs}
      submit={submit}
      close={() => {
        abort.abort();
        close();
      }}
    >
      <label className="field">
        <span>CSV, TSV or JSON</span>
        <input type="file" required onChange={({ target }) => setFile(target.files?.[0])} />
      </label>
      <label className="field">
        <span>Existing documents</span>
        <select onChange={({ target }) => setReplaces(target.value === 'replace')}>
          <option>keep</option>
          <option>replace</option>
        </select>
      </label>
      {share !== undefined && <progress value={share} />}
    </FormDialog>
  );
}
