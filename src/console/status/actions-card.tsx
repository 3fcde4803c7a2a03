/**
 * The actions that operators need: compare all data, save a backup, prepare a restart, and remove a member that will
 * not return. They use the same HTTP interface as the commands `verify`, `backup`, `drain` and `evict`.
 */
import { EVICTION_RISK } from '../../base/advice.js';
import { type ReactNode, useEffect, useRef, useState } from 'react';
import { count, reasonOf } from '../format.js';
import { download, request } from '../request.js';
import type { Member, Status } from '../status.js';
import { Card } from '../ui/cards.js';
import { isAboutSplit } from '../../base/cluster-name.js';
import { formatBytes, formatSeconds } from '../../base/units.js';

/** The part of a comparison with another node that the page shows. */
interface Verification {
  readonly node: string;
  readonly state: 'equal' | 'DIFFERENT' | 'not comparable yet';
  /** The reason why the data is not comparable yet. */
  readonly reason: string;
  /** Number of cells that differ. */
  readonly count: number;
}

interface Confirmation {
  readonly title: string;
  /** The effects, including those that cannot be undone, in whole sentences. */
  readonly consequence: string;
  /** The text of the button that confirms. */
  readonly verb: string;
}

interface Action {
  /** Identifies the button in the page's markup. */
  readonly name: string;
  readonly label: string;
  readonly confirmation?: Confirmation;
  /** Shown while it runs. */
  readonly progress?: string;
  /** Returns the text that reports its result. */
  readonly run: () => Promise<string>;
}

export function ActionsCard({ status }: { readonly status: Status }): ReactNode {
  const [asked, ask] = useState<Action>();
  const [running, setRunning] = useState<readonly string[]>([]);
  const [result, setResult] = useState('');
  const perform = async ({ name, label, progress = '', run }: Action): Promise<void> => {
    setRunning((names) => [...names, name]);
    setResult(progress);
    setResult(await run().catch((error: unknown) => `${label} failed: ${reasonOf(error)}`));
    setRunning((names) => names.filter((one) => one !== name));
  };
  const button = (action: Action): ReactNode => (
    <button
      key={action.name}
      data-action={action.name}
      disabled={running.includes(action.name)}
      onClick={() => (action.confirmation ? ask(action) : void perform(action))}
    >
      {action.label}
    </button>
  );
  const answer = (isAgreed: boolean): void => {
    ask(undefined);
    if (isAgreed) void perform(asked as Action);
  };
  return (
    <Card title="Actions" className="wide actions">
      <div className="buttons">{[VERIFY, backup(status), drain(status)].map(button)}</div>
      <div className="buttons">
        {status.members
          .filter(({ state }) => state === 'down' && !status.problems.some(isAboutSplit))
          .map(evict)
          .map(button)}
      </div>
      <p className="note" role="status" data-result="">
        {result}
      </p>
      {asked?.confirmation && <Confirm {...asked.confirmation} answer={answer} />}
    </Card>
  );
}

/** Cancel and Escape answer false. */
function Confirm({
  title,
  consequence,
  verb,
  answer,
}: Confirmation & { answer: (isAgreed: boolean) => void }): ReactNode {
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => dialog.current?.showModal(), []);
  return (
    <dialog
      ref={dialog}
      aria-label={title}
      onClose={({ currentTarget }) => answer(currentTarget.returnValue === 'agreed')}
    >
      <h2>{title}</h2>
      <p>{consequence}</p>
      <form method="dialog">
        <div className="buttons">
          <button value="">Cancel</button>
          <button value="agreed" className="danger">
            {verb}
          </button>
        </div>
      </form>
    </dialog>
  );
}

const VERIFY: Action = {
  name: 'verify',
  label: 'Compare all data',
  progress: 'Comparing the data of this node with that of all others …',
  async run() {
    const results = (await (await request('./v1/admin/verify', {})).json()) as Verification[];
    return results.length === 0 ? 'There is no other node to compare with.' : results.map(describe).join(' ');
  },
};

function backup({ cluster }: Status): Action {
  const consequence =
    'The file contains all keys and values, not encrypted: keep it where only operators can read it. It also contains the objects that no backing store has. The node continues to serve.';
  return {
    name: 'backup',
    label: 'Save a backup',
    confirmation: { title: 'Save a backup', consequence, verb: 'Save' },
    progress: 'Reading all data …',
    run: async () =>
      `Saved ${formatBytes(await download('./v1/backup', `${cluster}.backup`))}. Restore it with: merganser restore FILE`,
  };
}

function drain({ node, incarnation, clients }: Status): Action {
  const consequence = `The clients of ${node} (${clients.connections}) move to other nodes. Then ${node} serves no clients until you restart it. No data is lost.`;
  return {
    name: 'drain',
    label: 'Drain for a restart',
    confirmation: { title: `Drain ${node}`, consequence, verb: 'Drain' },
    progress: 'Waiting until another node has all data …',
    async run() {
      // A proxy could route the request to another node. With `recipient`, only the node shown here carries it out.
      await request('./v1/admin/drain', { recipient: { node, incarnation } });
      return `${node} is drained: other nodes have its keys and its clients. Restart it when you like. If it has a data folder, keep that: it can have the only copy of objects.`;
    },
  };
}

function evict({ node, region, silentMs }: Member): Action {
  const consequence = `${node} in ${region} has been silent for ${formatSeconds(Math.round(silentMs / 1000))}. Writes that no other node has are missing until it returns, or else lost. ${EVICTION_RISK}`;
  return {
    name: `evict ${node}`,
    label: `Evict ${node}`,
    confirmation: { title: `Evict ${node}`, consequence, verb: 'Evict' },
    async run() {
      await request('./v1/admin/evict', { node, force: false });
      return `${node} is evicted. Once all evicted machines are off, merganser rights --recover frees their rights to bounded counters.`;
    },
  };
}

function describe({ node, state, count: cells, reason }: Verification): string {
  if (state === 'equal') return `${node} holds the same data.`;
  return state === 'DIFFERENT' ? `${node} holds different data in ${count(cells)} cells.` : `${node}: ${reason}.`;
}
