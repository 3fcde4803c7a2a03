/**
 * The state that higher floors keep for one store: at most one object of each class. Its owner holds the objects
 * without knowing their types, and only code that imports a class can reach its object.
 *
 * Cost: one look-up in a small map.
 */
import { assert } from '../../base/assert.js';

type Class<Part> = new (...args: never[]) => Part;

export class Parts<Owner> {
  readonly #owner: Owner;
  readonly #byClass = new Map<Class<object>, object>();

  constructor(owner: Owner) {
    this.#owner = owner;
  }

  /** The part of a class that needs only the owner. The first call creates it. */
  of<Part extends object>(type: new (owner: Owner) => Part): Part {
    return this.find(type) ?? this.set(type, new type(this.#owner));
  }

  /** A part that must have been set. */
  get<Part extends object>(type: Class<Part>): Part {
    const part = this.find(type);
    assert(part !== undefined, 'a part is set before it is used');
    return part;
  }

  find<Part extends object>(type: Class<Part>): Part | undefined {
    return this.#byClass.get(type) as Part | undefined;
  }

  set<Part extends object>(type: Class<Part>, part: Part): Part {
    this.#byClass.set(type, part);
    return part;
  }
}
