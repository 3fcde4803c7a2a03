/** The dialog in which all changes are entered. It stays open with the input if the change is refused. */
import { type ReactNode, useEffect, useMemo, useRef } from 'react';
import { type Drafting, useDraft } from '../editing/drafts.js';
import { type Saver, useSaving } from '../editing/saving.js';
import { type Typed, typedOf, valueOf } from './typed-value.js';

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

/** The draft of a dialog, which is open while it has one. */
export interface FormDraft {
  /** The inputs that were touched. */
  readonly entered?: Readonly<Record<string, Typed>>;
  /** Set until the outcome of a submission is shown. */
  readonly isSent?: boolean;
}

type Props<T> = Form & { readonly drafting: Drafting<T>; readonly children?: ReactNode };

export function FormDialog<T extends FormDraft>(props: Props<T>): ReactNode {
  const { title, note, action = 'Save', inputs, submit, drafting, children } = props;
  const [dialog, latest] = [useRef<HTMLDialogElement>(null), useRef(drafting)];
  latest.current = drafting;
  const { entered = {}, isSent } = drafting.draft as T;
  const { run, isBusy, hasConflict, refusal } = useSaving();
  useEffect(() => dialog.current?.showModal(), []);
  const change = (part: FormDraft): void => drafting.change({ ...(latest.current.draft as T), ...part });
  const close = (): void => drafting.begin();
  const save = async (saver: Saver): Promise<void> => {
    const values = inputs.map((input, i) => read(input, entered[i + input.label]));
    if (drafting.isTouched) change({ isSent: true });
    await submit(values, saver).catch((error: unknown) => {
      if (latest.current.isTouched && !saver.signal.aborted) change({ isSent: false });
      throw error;
    });
    // After a cancellation, the draft may be that of the next dialog.
    if (!saver.signal.aborted) close();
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
            typed={entered[i + input.label] ?? firstTyped(input)}
            change={(typed) => change({ entered: { ...entered, [i + input.label]: typed } })}
          />
        ))}
        {refusal}
        {isSent && !isBusy && <p className="notice">This was on its way when you left the page, so it may be done.</p>}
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

type Forms = Readonly<Record<string, (...shown: never[]) => Form>>;
/** Opens a form. It is made from what the page shows, which must be plain data, because the draft keeps it. */
export type Open<F extends Forms> = <Kind extends keyof F>(kind: Kind, ...shown: Parameters<F[Kind]>) => void;

/** Returns the open dialog, if any, and a function that opens one. @param name of the draft */
export function useForms<F extends Forms>(name: string, forms: F): readonly [ReactNode, Open<F>] {
  const drafting = useDraft<FormDraft & { readonly kind: keyof F; readonly shown: unknown[] }>(name);
  const { kind, shown } = drafting.draft ?? {};
  const form = useMemo(() => kind && forms[kind]?.(...(shown as never[])), [kind, shown]);
  return [
    form && <FormDialog {...form} drafting={drafting} />,
    (opened, ...data) => drafting.begin({ kind: opened, shown: data }),
  ];
}

function firstTyped({ kind, initial }: Input): Typed {
  if (kind === 'line' || kind === 'number')
    return { kind: 'text', text: `${(initial as string | number | undefined) ?? ''}` };
  return typedOf(kind === 'value' && initial === undefined ? '' : initial);
}

function read(input: Input, given: Typed | undefined): unknown {
  if (given === undefined && input.initial !== undefined) return input.initial;
  const typed = given ?? firstTyped(input);
  if (input.kind !== 'number') return valueOf(typed);
  if (typed.text.trim() === '' || Number.isNaN(Number(typed.text)))
    throw new TypeError(`${input.label}: enter a number, such as 12.5`);
  return Number(typed.text);
}

function Field({ input, typed, change }: { input: Input; typed: Typed; change: (typed: Typed) => void }): ReactNode {
  const { label, kind, hint, example } = input;
  const typedKind = typed.kind === 'absent' ? typedOf(example ?? '').kind : typed.kind;
  const props = {
    'aria-label': label,
    value: typed.kind === 'absent' ? '' : typed.text,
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
      <textarea {...props} rows={Math.min(12, typed.text.split('\n').length + Math.floor(typed.text.length / 50))} />
      <select
        aria-label={`kind of ${label}`}
        value={typed.kind}
        onChange={({ target }) => change({ ...typed, kind: target.value as Typed['kind'] })}
      >
        <option>text</option>
        <option>JSON</option>
        {kind === 'field' && <option>absent</option>}
      </select>
    </div>
  );
}
