/** The counts of INFO, since the start or CONFIG RESETSTAT. */
import type { Recorder } from '../../../service/recorder.js';

interface Outcomes {
  /** For a quick command, this is estimated from a sample. */
  ms: number;
  /** The calls since the last one that was timed. */
  untimed: number;
  rejected: number;
  failed: number;
}

export class Statistics {
  inputBytes = 0;
  outputBytes = 0;
  readonly #recorder: Recorder;
  /** The recorder is never reset, because it also serves the metrics. */
  readonly #earlierCalls: ReadonlyMap<string, number>;
  readonly #earlierHits: number;
  readonly #earlierMisses: number;
  readonly #outcomes = new Map<string, Outcomes>();
  readonly #byCode: (Outcomes | undefined)[] = [];

  constructor(recorder: Recorder) {
    this.#recorder = recorder;
    this.#earlierHits = recorder.hits;
    this.#earlierMisses = recorder.misses;
    this.#earlierCalls = this.#calls();
  }

  countLookup(isHit: boolean): void {
    if (isHit) this.#recorder.hits++;
    else this.#recorder.misses++;
  }

  get hits(): number {
    return this.#recorder.hits - this.#earlierHits;
  }

  get misses(): number {
    return this.#recorder.misses - this.#earlierMisses;
  }

  of({ name, code }: { readonly name: string; readonly code: number }): Outcomes {
    while (this.#byCode.length <= code) this.#byCode.push(undefined);
    return (this.#byCode[code] ??= this.#named(name));
  }

  #named(command: string): Outcomes {
    let outcomes = this.#outcomes.get(command);
    if (outcomes === undefined) this.#outcomes.set(command, (outcomes = { ms: 0, untimed: 0, rejected: 0, failed: 0 }));
    return outcomes;
  }

  /** The section Commandstats. */
  describeCommands(): Record<string, string> {
    const totals = this.#calls();
    const lines: Record<string, string> = {};
    for (const name of new Set([...totals.keys(), ...this.#outcomes.keys()])) {
      const calls = (totals.get(name) ?? 0) - (this.#earlierCalls.get(name) ?? 0);
      const { ms, rejected, failed } = this.#named(name);
      if (calls + rejected === 0) continue;
      const time = `usec=${Math.round(1000 * ms)},usec_per_call=${((1000 * ms) / Math.max(1, calls)).toFixed(2)}`;
      lines[`cmdstat_${name}`] = `calls=${calls},${time},rejected_calls=${rejected},failed_calls=${failed}`;
    }
    return lines;
  }

  #calls(): Map<string, number> {
    return new Map(
      this.#recorder.calls.filter(({ type }) => type === 'redis').map(({ method, count }) => [method, count]),
    );
  }
}
