/** Edits the JSON of a board above its live preview. It begins with a stored `key`, a `collection` or a `prefix`. */
import { type ReactNode, useEffect, useState } from 'react';
import { isPlainObject } from '../../../base/argument.js';
import type { Database } from '../../../client/index.js';
import { useAction, useClient } from '../../ui/hooks.js';
import { go, type Params } from '../../ui/route.js';
import { Loading, Problem } from '../../ui/widgets.js';
import { type Board, BOARDS, readBoard } from './board-document.js';
import { boardOfCollection, boardOfPrefix } from './first-board.js';
import { BoardTiles } from './stored-board.js';

/** Each preview can make the node build a total. */
const PREVIEW_DELAY_MS = 400;
const LINE_LENGTH = 130;

export function BoardEditor({ params }: { readonly params: Params }): ReactNode {
  const { db } = useClient();
  const { key, collection, prefix = '' } = params;
  const [name, setName] = useState(key ?? BOARDS + (collection ?? (prefix.replace(/[/:]$/, '') || 'all')));
  const [text, setText] = useState<string>();
  const [preview, setPreview] = useState<Board>();
  const { run, isBusy, error } = useAction();
  useEffect(() => run(async () => setText(await firstText(db, params))), []);
  useEffect(() => {
    const timer = setTimeout(() => text !== undefined && setPreview(readBoard(text)), PREVIEW_DELAY_MS);
    return () => clearTimeout(timer);
  }, [text]);
  if (text === undefined) return error === undefined ? <Loading /> : <Problem error={error} />;
  const save = async (): Promise<void> => {
    if (name !== key && (await db.settings(name)) !== undefined)
      throw new Error(`"${name}" exists already; choose another key`);
    await db.register(name).set(JSON.parse(text));
    go('board', { key: name });
  };
  return (
    <div className="own-board board-editor wide">
      <div className="board-head">
        <input aria-label="Key of the board" value={name} onChange={({ target }) => setName(target.value)} />
        <a href="./docs/start/boards.html" target="_blank" rel="noreferrer">
          Tiles, units and thresholds
        </a>
        <button className="primary" disabled={isBusy} onClick={() => run(save)}>
          Save
        </button>
      </div>
      <Problem error={error} />
      <textarea
        aria-label="Board as JSON"
        rows={16}
        spellCheck={false}
        value={text}
        onChange={({ target }) => setText(target.value)}
      />
      {preview && <BoardTiles board={preview} />}
    </div>
  );
}

async function firstText(db: Database, { key, collection, prefix = '' }: Params): Promise<string> {
  if (key === undefined)
    return jsonLines(await (collection === undefined ? boardOfPrefix(db, prefix) : boardOfCollection(db, collection)));
  const stored = (await db.register(key).get()) ?? { tiles: [] };
  return typeof stored === 'string' ? stored : jsonLines(stored);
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
