/** Computes the growth rate of totals from samples of the last three seconds. */

const SPAN_MS = 3_000;

interface Sample {
  readonly at: number;
  readonly total: number;
}

export class Rates {
  readonly #samples = new Map<string, Sample[]>();

  /**
   * Adds a sample of the total called `name`. Returns the growth per second, or undefined for the first sample. A total
   * that has decreased must have been reset, so its earlier samples are dropped.
   * @param now the time in milliseconds
   */
  addSample(name: string, total: number, now: number): number | undefined {
    let samples = this.#samples.get(name) ?? [];
    if (total < (samples.at(-1)?.total ?? 0)) samples = [];
    samples.push({ at: now, total });
    // Keeps one sample that is at least SPAN_MS old, so that the samples cover the whole span.
    while (samples.length > 2 && now - (samples[1] as Sample).at >= SPAN_MS) samples.shift();
    this.#samples.set(name, samples);
    const first = samples[0] as Sample;
    return now > first.at ? ((total - first.total) / (now - first.at)) * 1_000 : undefined;
  }
}
