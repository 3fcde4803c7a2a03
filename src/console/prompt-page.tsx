/** The page "Prompt". The arrow keys recall earlier lines. */
import { type KeyboardEvent, type ReactNode, useEffect, useRef, useState } from 'react';
import { execute, HELP } from './commands.js';
import { reasonOf } from './format.js';
import { useAction } from './ui/hooks.js';

const MAX_LINES = 100;
/** Outlives a visit to another page. */
const transcript = [{ line: 'help', answer: HELP, hasFailed: false }];

export function PromptPage(): ReactNode {
  const [line, setLine] = useState('');
  const [back, setBack] = useState(0);
  const { run, isBusy } = useAction();
  const log = useRef<HTMLDivElement>(null);
  useEffect(() => {
    log.current?.scrollTo(0, log.current.scrollHeight);
  }, [transcript.at(-1)]);
  const enter = async (): Promise<void> => {
    setLine('');
    setBack(0);
    try {
      transcript.push({ line, answer: await execute(line), hasFailed: false });
    } catch (error) {
      transcript.push({ line, answer: reasonOf(error), hasFailed: true });
    }
    if (transcript.length > MAX_LINES) transcript.shift();
  };
  const recall = (event: KeyboardEvent): void => {
    if (event.key !== 'ArrowUp' && event.key !== 'ArrowDown') return;
    event.preventDefault();
    const steps = Math.min(transcript.length, Math.max(0, back + (event.key === 'ArrowUp' ? 1 : -1)));
    setBack(steps);
    setLine(transcript[transcript.length - steps]?.line ?? '');
  };
  return (
    <section className="card wide prompt">
      <div role="log" ref={log}>
        {transcript.map((each, i) => (
          <pre key={i}>
            <b>› {each.line}</b>
            <samp data-failed={each.hasFailed}>{each.answer}</samp>
          </pre>
        ))}
      </div>
      <form
        className="toolbar"
        onSubmit={(event) => {
          event.preventDefault();
          run(enter);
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
        <button className="primary" disabled={isBusy}>
          Run
        </button>
      </form>
    </section>
  );
}
