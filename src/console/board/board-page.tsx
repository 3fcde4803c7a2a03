/** The page "Board": the keys of a `prefix`, the board that is stored under a `key`, or with `edit=1` its editor. */
import type { ReactNode } from 'react';
import { useClient, useLive } from '../ui/hooks.js';
import { go, hrefOf, type Params } from '../ui/route.js';
import { BoardFrame } from './board-frame.js';
import { PrefixBoard } from './prefix-board.js';
import { BOARDS } from './stored/board-document.js';
import { BoardEditor } from './stored/board-editor.js';
import { StoredBoard } from './stored/stored-board.js';
import { BoardConnection } from './board-connection.js';

export function BoardPage({ params }: { readonly params: Params }): ReactNode {
  if (params['edit'] !== undefined) return <BoardEditor key={JSON.stringify(params)} params={params} />;
  return (
    <BoardConnection>
      <LiveBoard params={params} />
    </BoardConnection>
  );
}

function LiveBoard({ params }: { readonly params: Params }): ReactNode {
  const { permissions } = useClient();
  const [root = ''] = permissions.readableIn('')?.prefixes ?? [];
  const { prefix = root, key, wall, range } = params;
  if (key !== undefined) return <StoredBoard key={key} name={key} params={params} />;
  const controls = (
    <>
      <form key={prefix} action={(form) => go('board', { prefix: form.get('prefix') as string })}>
        <input
          type="search"
          name="prefix"
          defaultValue={prefix}
          placeholder="Keys that begin with …"
          aria-label="Keys that begin with"
          spellCheck={false}
          autoCapitalize="off"
        />
      </form>
      {permissions.allowsAny(['write']) && (
        <button onClick={() => go('board', { prefix, edit: '1' })}>Make a board</button>
      )}
    </>
  );
  return (
    <BoardFrame params={params} title={prefix || 'All keys'} controls={controls}>
      {wall === undefined && permissions.allowsAll('read', BOARDS) && <BoardLinks />}
      <PrefixBoard key={prefix} prefix={prefix} range={range} />
    </BoardFrame>
  );
}

function BoardLinks(): ReactNode {
  const { db } = useClient();
  const { value: keys = [] } = useLive(() => db.keys(BOARDS, { limit: 50 }), [], 5000);
  return (
    keys.length > 0 && (
      <p className="tags">
        Stored boards:
        {keys.map((key) => (
          <a key={key} className="tag" href={hrefOf('board', { key })}>
            {key.slice(BOARDS.length)}
          </a>
        ))}
      </p>
    )
  );
}
