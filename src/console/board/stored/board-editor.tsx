/** Edits the JSON of a board above its live preview. It begins with a stored `key`, a `collection` or a `prefix`. */
import { type ReactNode, useEffect, useState } from 'react';
import { isPlainObject } from '../../../base/argument.js';
import type { Database } from '../../../client/index.js';
import { useDraft } from '../../editing/drafts.js';
import { type Saver, useSaving } from '../../editing/saving.js';
import { registerWrite } from '../../editing/writes.js';
import { useAction, useClient } from '../../ui/hooks.js';
import { go, type Params } from '../../ui/route.js';
import { Loading, Problem } from '../../ui/widgets.js';
import { checkBoard } from './board-check.js';
import { type Board, BOARDS, readBoard } from './board-document.js';
import { boardOfCollection, boardOfPrefix } from './first-board.js';
import { BoardTiles } from './stored-board.js';

/** Each preview can make the node build a total. */
const PREVIEW_DELAY_MS = 400;
const LINE_LENGTH = 130;

interface Draft {
  readonly name: string;
  readonly text: string;
  /** The stored board from which the draft began; null if there was none. */
  readonly seen: string | null;
}

export function BoardEditor({ params }: { readonly params: Params }): ReactNode {
  const client = useClient();
  const { db, permissions } = client;
  const { draft, isTouched, begin, change } = useDraft<Draft>(
    `board ${JSON.stringify([params['key'], params['collection'], params['prefix']])}`,
  );
  const { run: load, error } = useAction();
  const start = (): void => load(async () => begin(await firstDraft(db, params)));
  useEffect(() => void (draft === undefined && start()), []);
  const [preview, setPreview] = useState<Board>();
  const { run, isBusy, hasConflict, refusal } = useSaving();
  useEffect(() => {
    const timer = setTimeout(() => draft && setPreview(readBoard(draft.text)), PREVIEW_DELAY_MS);
    return () => clearTimeout(timer);
  }, [draft?.text]);
  if (draft === undefined) return error === undefined ? <Loading /> : <Problem error={error} />;
  const { name: key, text, seen } = draft;
  const submit = async ({ save }: Saver): Promise<void> => {
    await checkBoard(db, text);
    const known =
      key === params['key']
        ? { seen, read: () => storedText(db, key) }
        : { seen: undefined, read: () => db.settings(key) };
    await save({
      key,
      ...known,
      wanted: text,
      mayGainExpiry: !permissions.allows('delete', key),
      prepare: () => registerWrite(client, key, JSON.parse(text)),
    });
    begin(draft);
    go('board', { key });
  };
  return (
    <div className="own-board board-editor wide">
      <div className="board-head">
        <input
          aria-label="Key of the board"
          value={key}
          onChange={({ target }) => change({ ...draft, name: target.value })}
        />
        <a href="./docs/start/boards.html" target="_blank" rel="noreferrer">
          Tiles, units and thresholds
        </a>
        {isTouched && <button onClick={() => (begin(), start())}>Discard draft</button>}
        <button className="primary" disabled={isBusy} onClick={() => run(submit)}>
          {hasConflict ? 'Save anyway' : 'Save'}
        </button>
      </div>
      {refusal}
      <textarea
        aria-label="Board as JSON"
        rows={16}
        spellCheck={false}
        value={text}
        onChange={({ target }) => change({ ...draft, text: target.value })}
      />
      {preview && <BoardTiles board={preview} />}
    </div>
  );
}

async function firstDraft(db: Database, { key, collection, prefix = '' }: Params): Promise<Draft> {
  if (key !== undefined) {
    const seen = await storedText(db, key);
    return { name: key, text: seen ?? jsonLines({ tiles: [] }), seen };
  }
  const board = await (collection === undefined ? boardOfPrefix(db, prefix) : boardOfCollection(db, collection));
  return { name: BOARDS + (collection ?? (prefix.replace(/[/:]$/, '') || 'all')), text: jsonLines(board), seen: null };
}

async function storedText(db: Database, key: string): Promise<string | null> {
  const stored = await db.register(key).get();
  return stored === undefined ? null : typeof stored === 'string' ? stored : jsonLines(stored);
}

/** JSON in which a short object, such as a tile, takes one line. */
function jsonLines(value: unknown, indent = ''): string {
  const line = JSON.stringify(value, undefined, 1).replaceAll(/\n */g, ' ');
  if (line.length <= LINE_LENGTH || !(isPlainObject(value) || Array.isArray(value))) return line;
  const [inner, isList] = [`${indent}  `, Array.isArray(value)];
  const lines = Object.entries(value)
    .filter(([, item]) => item !== undefined)
    .map(([field, item]) => `${inner}${isList ? '' : `${JSON.stringify(field)}: `}${jsonLines(item, inner)}`);
  return `${isList ? '[' : '{'}\n${lines.join(',\n')}\n${indent}${isList ? ']' : '}'}`;
}
