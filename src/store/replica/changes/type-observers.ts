/** Callbacks for the cells of single data types. The cells of other types cost no call. */

type Observer<Detail> = (cell: number, detail: Detail) => void;

export class TypeObservers<Detail> {
  readonly #byTag: (Observer<Detail>[] | undefined)[] = [];

  add(tag: number, observer: Observer<Detail>): void {
    while (this.#byTag.length <= tag) this.#byTag.push(undefined);
    (this.#byTag[tag] ??= []).push(observer);
  }

  notify(tag: number, cell: number, detail: Detail): void {
    const observers = tag < this.#byTag.length ? this.#byTag[tag] : undefined;
    if (observers !== undefined) for (const observer of observers) observer(cell, detail);
  }
}
