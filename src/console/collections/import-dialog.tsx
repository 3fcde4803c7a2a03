/**
 * Asks for a file and how to read it, and shows its first records with their types. The labels name the flags of
 * `merganser import`, as the reader's errors do.
 */
import { type ReactNode, useState } from 'react';
import { FIELD_TYPES, type FieldType, type RecordOptions } from '../../client/records/record-format.js';
import type { Drafting } from '../editing/drafts.js';
import { brief } from '../format.js';
import { type Form, FormDialog, type FormDraft } from '../ui/form.js';
import { useClient, useLive } from '../ui/hooks.js';
import { Grid, Loading, Problem } from '../ui/widgets.js';
import { fieldOf } from './document-forms.js';
import type { Preview as Records } from './import-file.js';

interface Props {
  readonly done: (collection: string, summary: string) => void;
  readonly drafting: Drafting<ImportDraft>;
}

/** A browser keeps no file across a reload, so the person chooses it again. */
export interface ImportDraft extends FormDraft {
  readonly settings: Settings;
  readonly replaces?: boolean;
  readonly typedName?: string;
  /** The file to which the chosen types belong. */
  readonly fileName?: string | undefined;
}

const SETTINGS = [
  ['id', 'Id fields (--id)', 'id, or generated; or several, as in a,b'],
  ['columns', 'Columns (--columns)', 'from the header; or a,b if there is none'],
  ['decimal', 'Decimal mark (--decimal)', 'detected; or point, comma'],
  ['encoding', 'Encoding (--encoding)', 'UTF-8; or windows-1252'],
  ['sheet', 'Sheet (--sheet)', 'of .xlsx: the one with the most rows'],
  ['table', 'Table (--table)', 'of .xlsx: the largest; or a name, or B3:F90'],
  ['path', 'Path (--path)', 'in a JSON object: detected; or data.calls, or none'],
] as const;
const CHOICES = [
  ['generateIds', 'Ids (--generate-ids)', 'from the file, if it has some', 'always generated'],
  ['keepSums', 'Rows of sums (--keep-sums)', 'skipped', 'imported'],
] as const;
/** A file does not change, so its preview is read again only for other settings. */
const NEVER_MS = 2 ** 30;

type Settings = Partial<Record<(typeof SETTINGS)[number][0], string>> & {
  readonly generateIds?: boolean;
  readonly keepSums?: boolean;
  readonly types?: readonly (readonly [string, FieldType])[];
};

export function ImportDialog({ done, drafting }: Props): ReactNode {
  const { db } = useClient();
  const [file, setFile] = useState<File>();
  const [share, onProgress] = useState<number>();
  const draft = drafting.draft as ImportDraft;
  const { settings, replaces = false, typedName } = draft;
  const change = (part: Partial<ImportDraft>): void => drafting.change({ ...draft, ...part });
  const setSettings = (next: Settings): void => change({ settings: next });
  const shownName = typedName ?? file?.name.replace(/\.\w+(?:\.gz)?$/, '') ?? '';
  const name = shownName.trim();
  const submit: Form['submit'] = async (_, { signal }) => {
    const { importFile } = await import('./import-file.js');
    const options = { ...optionsOf(settings), replaces, onProgress, signal };
    onProgress(0);
    done(name, await importFile(db, name, file as File, options));
  };
  const choose = (chosen: File | undefined): void => {
    setFile(chosen);
    if (chosen?.name !== draft.fileName) change({ fileName: chosen?.name, settings: { ...settings, types: [] } });
  };
  return (
    <FormDialog title="Import a file" action="Import" inputs={[]} submit={submit} drafting={drafting}>
      <label className="field">
        <span>CSV, TSV, JSON or .xlsx</span>
        <input type="file" required onChange={({ target }) => choose(target.files?.[0])} />
      </label>
      <label className="field">
        <span>Collection</span>
        <input
          autoCapitalize="off"
          spellCheck={false}
          value={shownName}
          onChange={({ target }) => change({ typedName: target.value })}
        />
      </label>
      {file && (
        <Preview
          key={JSON.stringify([file.name, file.size, file.lastModified])}
          collection={name}
          file={file}
          settings={settings}
          change={setSettings}
        />
      )}
      <SettingFields settings={settings} change={setSettings} />
      <label className="field">
        <span>Existing documents</span>
        <select
          value={replaces ? 'replace' : 'keep'}
          onChange={({ target }) => change({ replaces: target.value === 'replace' })}
        >
          <option>keep</option>
          <option>replace</option>
        </select>
      </label>
      {share !== undefined && <progress value={share} />}
    </FormDialog>
  );
}

interface SettingProps {
  readonly settings: Settings;
  readonly change: (settings: Settings) => void;
}

function SettingFields({ settings, change }: SettingProps): ReactNode {
  return (
    <>
      {SETTINGS.map(([name, label, hint]) => (
        <label key={name} className="field">
          <span>{label}</span>
          <input
            placeholder={hint}
            autoCapitalize="off"
            spellCheck={false}
            value={settings[name] ?? ''}
            onChange={({ target }) => change({ ...settings, [name]: target.value })}
          />
        </label>
      ))}
      {CHOICES.map(([name, label, no, yes]) => (
        <label key={name} className="field">
          <span>{label}</span>
          <select
            value={settings[name] ? yes : no}
            onChange={({ target }) => change({ ...settings, [name]: target.value === yes })}
          >
            <option>{no}</option>
            <option>{yes}</option>
          </select>
        </label>
      ))}
    </>
  );
}

function Preview({ collection, file, settings, change }: SettingProps & { collection: string; file: File }): ReactNode {
  const { db } = useClient();
  // The last preview stays beside an error, because its menus may be the way to mend that.
  const [value, setValue] = useState<Records>();
  const read = async () =>
    (await import('./import-file.js')).previewOf(db.collection(collection), file, optionsOf(settings));
  const { value: latest, error } = useLive(read, [collection, settings], NEVER_MS);
  if (latest !== undefined && latest !== value) setValue(latest);
  // The form's own alert follows an attempt to import.
  const problem = <Problem error={error} role="status" />;
  if (value === undefined) return error === undefined ? <Loading /> : problem;
  const title = ({ name, type }: { name: string; type: string }): ReactNode => (
    <>
      {name}
      <select
        aria-label={`type of ${name}`}
        value={new Map(settings.types).get(name) ?? type}
        onChange={({ target }) =>
          change({ ...settings, types: [...(settings.types ?? []), [name, target.value as FieldType]] })
        }
      >
        {[...new Set([type, ...FIELD_TYPES])].map((one) => (
          <option key={one} disabled={!FIELD_TYPES.includes(one as FieldType)}>
            {one}
          </option>
        ))}
      </select>
    </>
  );
  return (
    <div className="preview">
      <Grid titles={['document', ...value.columns.map(title)]}>
        {value.records.map(({ id, doc }) => (
          <tr key={id}>
            <td>{brief(id)}</td>
            {value.columns.map(({ name }) => (
              <td key={name} data-kind={typeof fieldOf(doc, name)}>
                {brief(fieldOf(doc, name))}
              </td>
            ))}
          </tr>
        ))}
      </Grid>
      {problem}
      {value.notes.map((note) => (
        <p key={note} className="note">
          {note}
        </p>
      ))}
    </div>
  );
}

function optionsOf({ generateIds, keepSums, types, ...texts }: Settings): RecordOptions {
  const [id, columns, decimal, encoding, sheet, table, path] = SETTINGS.map(
    ([name]) => texts[name]?.trim() || undefined,
  );
  if (decimal !== undefined && decimal !== 'point' && decimal !== 'comma')
    throw new TypeError('the decimal mark is point or comma');
  return {
    id,
    generateIds,
    columns: columns?.split(',').map((name) => name.trim()),
    decimal,
    encoding,
    sheet,
    table,
    path,
    keepSums,
    types: new Map(types),
  };
}
