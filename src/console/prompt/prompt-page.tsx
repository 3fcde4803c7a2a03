/** The page "Prompt". The arrow keys recall earlier lines. */
import { type KeyboardEvent, type ReactNode, useEffect, useRef, useState } from 'react';
import { useShared } from '../ui/shared-value.js';
import { enter, transcript } from './transcript.js';

export function PromptPage(): ReactNode {
  const [line, setLine] = useState('');
  const [back, setBack] = useState(0);
  const entries = useShared(transcript);
  const stop = entries.at(-1)?.stop;
  const log = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (entries.length === 0) void enter('help');
    log.current?.scrollTo(0, log.current.scrollHeight);
  }, [entries]);
  const recall = (event: KeyboardEvent): void => {
    if (event.key !== 'ArrowUp' && event.key !== 'ArrowDown') return;
    event.preventDefault();
    const steps = Math.min(entries.length, Math.max(0, back + (event.key === 'ArrowUp' ? 1 : -1)));
    setBack(steps);
    setLine(entries[entries.length - steps]?.line ?? '');
  };
  return (
    <section className="card wide prompt">
      <div role="log" ref={log}>
        {entries.map((each, i) => (
          <pre key={i}>
            <b>› {each.line}</b>
            <samp data-failed={each.hasFailed} aria-busy={each.stop !== undefined}>
              {each.answer.replace(/\n$/, '') || (each.stop ? '' : '(empty)')}
            </samp>
          </pre>
        ))}
      </div>
      <form
        className="toolbar"
        onSubmit={(event) => {
          event.preventDefault();
          setLine('');
          setBack(0);
          void enter(line);
        }}
      >
        <input
          aria-label="Command"
          placeholder="set greeting hello"
          autoFocus
          required
          spellCheck={false}
          autoCapitalize="off"
          autoComplete="off"
          value={line}
          onChange={({ target }) => setLine(target.value)}
          onKeyDown={recall}
        />
        <button className="primary" disabled={stop !== undefined}>
          Run
        </button>
        <button type="button" disabled={stop === undefined} onClick={stop}>
          Stop
        </button>
      </form>
    </section>
  );
}
