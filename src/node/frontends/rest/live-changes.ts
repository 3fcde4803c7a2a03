/** The source of server-sent events (event-stream.ts) for the changes of a prefix. The ids of its pages are cursors. */
import type { Steps } from '../../../base/steps.js';
import type { ChangePage, ChangesOperand } from '../../../protocol/changes.js';
import type { FrontendStore } from '../../../store/api/frontend-store.js';
import type { ConnectionMemory } from '../../memory/connection-memory.js';
import type { LiveEvent, LiveSource } from './event-stream.js';
import { encodeJson } from './json-answer.js';
import { isNews } from '../../../protocol/news.js';

export class LiveChanges implements LiveSource {
  readonly end: () => void;
  readonly #store: FrontendStore;
  readonly #memory: ConnectionMemory;
  readonly #start: ChangesOperand;
  readonly #changed: () => void;
  /** The last page that was sent, without its changes. */
  #previous: ChangePage | undefined;

  constructor(store: FrontendStore, memory: ConnectionMemory, start: ChangesOperand, changed: () => void) {
    this.#store = store;
    this.#memory = memory;
    this.#start = start;
    this.#changed = changed;
    this.end = store.feeds.watch(start.prefix, changed);
  }

  *next(): Steps<LiveEvent | undefined> {
    const page = yield* this.#store.feeds.page(this.#start.prefix, (this.#previous ?? this.#start).cursor);
    if (!isNews(page, this.#previous)) return undefined;
    this.#previous = { ...page, changes: [] };
    if (page.more) this.#changed();
    return { id: page.cursor, json: yield* encodeJson(this.#memory, page) };
  }
}
