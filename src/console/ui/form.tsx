/** The dialog in which all changes are entered. It stays open with the input if the change is refused. */
import { type ReactNode, useEffect, useRef, useState } from 'react';
import { type Saver, useSaving } from '../editing/saving.js';
import { type Draft, draftOf, valueOf } from './draft.js';

export interface Input {
  readonly label: string;
  /** `line` and `number` are plain inputs. `value` is text or JSON, and a `field` can also be absent. */
  readonly kind: 'line' | 'number' | 'value' | 'field';
  readonly initial?: unknown;
  readonly hint?: string;
  /** A value of the same column, whose kind an absent field takes when something is typed. */
  readonly example?: unknown;
}

export interface Form {
  readonly title: string;
  readonly note?: string;
  readonly action?: string;
  readonly inputs: readonly Input[];
  /** An input that was not touched yields its initial value itself. */
  readonly submit: (values: readonly unknown[], saver: Saver) => Promise<unknown>;
}

type Props = Form & { readonly close: () => void; readonly children?: ReactNode };

export function FormDialog({ title, note, action = 'Save', inputs, submit, close, children }: Props): ReactNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const [drafts, setDrafts] = useState<Readonly<Record<string, Draft>>>({});
  const { run, isBusy, hasConflict, refusal } = useSaving();
  useEffect(() => dialog.current?.showModal(), []);
  const isTouched = Object.keys(drafts).length > 0;
  useEffect(() => {
    // The browser asks before a reload drops what was typed.
    const ask = (event: Event): void => void (isTouched && event.preventDefault());
    addEventListener('beforeunload', ask);
    return () => removeEventListener('beforeunload', ask);
  }, [isTouched]);
  const save = async (saver: Saver): Promise<void> => {
    await submit(
      inputs.map((input, i) => read(input, drafts[i + input.label])),
      saver,
    );
    close();
  };
  return (
    <dialog ref={dialog} aria-label={title} onClose={close}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          run(save);
        }}
      >
        <h2>{title}</h2>
        {note && <p>{note}</p>}
        {children}
        {inputs.map((input, i) => (
          <Field
            key={i}
            input={input}
            draft={drafts[i + input.label] ?? firstDraft(input)}
            change={(draft) => setDrafts({ ...drafts, [i + input.label]: draft })}
          />
        ))}
        {refusal}
        <div className="buttons end">
          <button type="button" onClick={close}>
            Cancel
          </button>
          <button className="primary" disabled={isBusy}>
            {hasConflict ? `${action} anyway` : action}
          </button>
        </div>
      </form>
    </dialog>
  );
}

/** Returns the open dialog, if any, and a function that opens one. */
export function useForm(): readonly [ReactNode, (form: Form) => void] {
  const [form, setForm] = useState<Form>();
  return [form && <FormDialog {...form} close={() => setForm(undefined)} />, setForm];
}

function firstDraft({ kind, initial }: Input): Draft {
  if (kind === 'line' || kind === 'number')
    return { kind: 'text', text: `${(initial as string | number | undefined) ?? ''}` };
  return draftOf(kind === 'value' && initial === undefined ? '' : initial);
}

function read(input: Input, typed: Draft | undefined): unknown {
  if (typed === undefined && input.initial !== undefined) return input.initial;
  const draft = typed ?? firstDraft(input);
  if (input.kind !== 'number') return valueOf(draft);
  if (draft.text.trim() === '' || Number.isNaN(Number(draft.text)))
    throw new TypeError(`${input.label}: enter a number, such as 12.5`);
  return Number(draft.text);
}

function Field({ input, draft, change }: { input: Input; draft: Draft; change: (draft: Draft) => void }): ReactNode {
  const { label, kind, hint, example } = input;
  const typedKind = draft.kind === 'absent' ? draftOf(example ?? '').kind : draft.kind;
  const props = {
    'aria-label': label,
    value: draft.kind === 'absent' ? '' : draft.text,
    placeholder: hint,
    spellCheck: false,
    autoCapitalize: 'off',
    onChange: ({ target }: { target: { value: string } }) => change({ kind: typedKind, text: target.value }),
  };
  if (kind === 'line' || kind === 'number')
    return (
      <label className="field">
        <span>{label}</span>
        <input {...props} />
      </label>
    );
  return (
    <div className="field">
      <span>{label}</span>
      <textarea {...props} rows={Math.min(12, draft.text.split('\n').length + Math.floor(draft.text.length / 50))} />
      <select
        aria-label={`kind of ${label}`}
        value={draft.kind}
        onChange={({ target }) => change({ ...draft, kind: target.value as Draft['kind'] })}
      >
        <option>text</option>
        <option>JSON</option>
        {kind === 'field' && <option>absent</option>}
      </select>
    </div>
  );
}
