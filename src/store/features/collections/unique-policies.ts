/** Tells cheaply whether any collection has a unique index, so that other programs pay nothing for their decisions. */
import type { Access } from '../../writes/access.js';
import { POLICY_PREFIX, readPolicy } from './policy.js';

export class UniquePolicies {
  readonly #access: Access;
  readonly #changed = new Set<string>();
  readonly #names = new Set<string>();

  constructor(access: Access) {
    this.#access = access;
  }

  /** @param name of a reserved key that has changed, without its first character */
  noteChange(name: string): void {
    if (name.startsWith(POLICY_PREFIX.slice(1))) this.#changed.add(name.slice(POLICY_PREFIX.length - 1));
  }

  get mayExist(): boolean {
    if (this.#changed.size > 0) this.#update();
    return this.#names.size > 0 || this.#access.replica.overlay !== undefined;
  }

  #update(): void {
    for (const name of this.#changed) {
      this.#names[readPolicy(this.#access, name).unique === undefined ? 'delete' : 'add'](name);
      this.#changed.delete(name);
    }
  }
}
