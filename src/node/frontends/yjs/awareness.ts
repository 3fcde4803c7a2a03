/**
 * Awareness: the names, cursors and other states that the editors of a doc publish, in the encoding of y-protocols. A
 * *room* consists of the editors of one doc at one node.
 *
 * An editor is a connection; it publishes the states of one or more Yjs clients. Each state has a sequence number, its
 * *clock*. Clients ignore a clock that they have seen before, even if they have dropped the state. Example:
 *
 *   1. Ann's client publishes her cursor as state 5. Ben sees it.
 *   2. Ben's connection breaks. His client drops all states of others, but keeps their clocks.
 *   3. Ben returns. If the node sent him state 5 again, he would ignore it.
 *   4. So the node *prompts* Ann's client: it reports her own state as removed. The client answers with state 6.
 *
 * A client that is new to a room may have been connected before, to another node or an earlier process. Other clients
 * may know its clock, so the node prompts it. The new client may also know their clocks. So the first such client of a
 * room, and every client that returns to it, triggers a *cluster prompt*: all nodes prompt all their clients.
 *
 * A provider, the Yjs library that connects an editor, echoes everything that it receives. So an update can contain
 * clients of other editors, and the node must decide to which editor each client belongs. A client belongs to the first
 * editor that names it. It moves to another editor only through that editor's first update, which cannot be an echo,
 * because the editor has received nothing yet. States of the client from all other editors are ignored.
 *
 * Nodes exchange states through a hidden *presence*: a replicated map, whose entries (*members*, each with a value
 * `meta`) disappear with the process that wrote them. States over 4 KB, and clients beyond MAX_SHARED, are not shared.
 *
 *   a client that is   is kept in
 *   local              `#states` with its editor, `#published`, and usually `#sharedClients`
 *   at another node    `#states` without an editor, and `#remoteStates`
 *   removed            `#removedClocks`, and later `#olderRemovedClocks`
 */
import { MerganserError } from '../../../base/error.js';
import type { Steps } from '../../../base/steps.js';
import type { FrontendStore } from '../../../store/api/frontend-store.js';
import type { Member, Presence, PresenceShare } from '../../../store/api/handles.js';
import { reservedPrefix } from '../../../store/api/reserved-data.js';
import type { Timers } from '../../runtime/timers.js';
import { type ClientState, decodeStatesInSteps, encodeStates, isPauseAfter, REMOVED } from './awareness-codec.js';

/** The presence of a doc is an internal key, named by this prefix and the doc's key. */
const PREFIX = reservedPrefix('awareness');
/** Maximum number of clients per doc that are shared with other nodes. */
const MAX_SHARED = 1000;
/** Maximum number of presence members that are read. They include this node's own members. */
const MAX_READ_MEMBERS = 2 * MAX_SHARED;
/** Maximum number of clients per editor. */
const MAX_CLIENTS = 100;
/** Delays a cluster prompt. Editors often return together, and one prompt serves them all. */
const PROMPT_DELAY_MS = 100;
/**
 * A cluster prompt advances each clock by this much. Advancing by 1 is not enough: another node may have raised
 * the clock for its own editors (`#applyRemote`), and the republished state must exceed that clock too.
 */
const CLOCK_LEAP = 8;
/**
 * A node sends a cluster prompt by writing the presence member `!@node`. `!` sorts before all client ids, so
 * MAX_READ_MEMBERS does not cut prompts off.
 */
const PROMPT_MEMBER = '!';
/** The clock of a client of which no state is known. */
const UNSEEN = -1;
/** Measured memory of a state besides its text, and of the last clock of a removed client. */
const STATE_BYTES = 500;
const REMOVED_CLOCK_BYTES = 80;

/** The Yjs clients whose states an editor publishes. */
interface Published {
  readonly clients: Set<number>;
  /** The memory of their states together. */
  bytes: number;
}

interface KnownState extends ClientState {
  /** The connected editor that publishes the client; undefined if it is connected to another node. */
  readonly editor: object | undefined;
  /** The clock with which `#promptLocalClients` last reported the client as removed. Used to recognise the echo. */
  readonly promptedClock?: number;
}

export interface AwarenessOptions {
  readonly store: FrontendStore;
  readonly key: string;
  readonly timers: Timers;
  readonly isConnected: (editor: object) => boolean;
  readonly send: (editor: object, update: Uint8Array) => void;
  /** Sends to all editors except one. */
  readonly broadcast: (update: Uint8Array, except?: object) => void;
}

export class RoomAwareness {
  readonly #options: AwarenessOptions;
  /** The present state of each client. */
  readonly #states = new Map<number, KnownState>();
  /** The last clocks of clients that were removed since the last `forgetRemoved`: their old states may still arrive. */
  #removedClocks = new Map<number, number>();
  /** The last clocks of clients that were removed between the last two calls of `forgetRemoved`. */
  #olderRemovedClocks = new Map<number, number>();
  /** By editor. */
  readonly #published = new WeakMap<object, Published>();
  /** Memory of the states that other nodes publish. */
  #remoteBytes = 0;
  /** Set while the timer of `#scheduleClusterPrompt` is pending. */
  #cancelPromptTimer: (() => void) | undefined;
  /** The id of this room's last cluster prompt: `client/clock` of the state that caused it. Undefined before any. */
  #lastPromptId: string | undefined;
  /** The id of each other node's last cluster prompt, by presence member. A changed id means a new prompt. */
  #remotePromptIds = new Map<string, unknown>();
  /** The replicated key through which nodes exchange states; undefined if its name would be too long. */
  readonly #presence: Presence | undefined;
  /** Writes this node's members of `#presence`. */
  readonly #presenceWriter: PresenceShare | undefined;
  readonly #unwatch: () => void = () => undefined;
  /** Clients that are shared with other nodes. */
  readonly #sharedClients = new Set<number>();
  /** Clients of other nodes, with their last received states. */
  #remoteStates = new Map<number, ClientState>();

  constructor(options: AwarenessOptions) {
    const { store, key } = options;
    this.#options = options;
    try {
      this.#unwatch = store.watchReserved('presence', PREFIX + key, () => this.#applyRemote());
      this.#presence = store.reservedPresence(PREFIX + key);
      this.#presenceWriter = this.#presence.newShare();
    } catch (error) {
      // With its prefix, the name of the presence can be too long. Then only the editors at this node see each other.
      if (!(error instanceof MerganserError)) throw error;
    }
    this.#applyRemote();
  }

  /**
   * Handles an update from an editor. For each client in it:
   *
   * - The client belongs to this editor: a state with a higher clock is stored and broadcast. A different state with an
   *   old clock causes a prompt, because other clients would ignore it.
   * - The client is new: it belongs to this editor from now on.
   * - The client belongs to another editor or node, or was removed: the state is ignored, or, if `isFirstUpdate`, the
   *   client moves to this editor.
   *
   * Errors: BAD_VALUE, VALUE_TOO_LARGE, MALFORMED_MESSAGE, and those of the decoder. After an error, nothing has
   * changed.
   * @param isFirstUpdate whether nothing was sent to this editor yet, so that the update describes its own clients
   */
  *receiveInSteps(editor: object, update: Uint8Array, isFirstUpdate: boolean): Steps<void> {
    const changed = new Set<number>();
    const states = yield* decodeStatesInSteps(update, this.#states);
    for (const [i, [client, state]] of states.entries()) {
      if (isPauseAfter(i)) yield;
      const known = this.#states.get(client);
      if (known?.editor !== editor) {
        const wasAssigned = this.#tryAssign(client, editor, state, isFirstUpdate);
        if (!wasAssigned) continue;
      }
      // Ignore the echo of a removal that `#promptLocalClients` has sent. An editor echoes it if the client lives in
      // another browser tab.
      if (state.json === REMOVED && state.clock === known?.promptedClock) continue;
      if (state.clock > this.#lastClock(client)) {
        this.#setState(client, { ...known, ...state, editor });
        changed.add(client);
      } else if (state.json !== known?.json) this.#promptClient(editor, client, state);
    }
    this.#broadcast([...changed], editor);
  }

  /** Assigns a client to an editor if the client is new or the update is the editor's first. Returns whether it did. */
  #tryAssign(client: number, editor: object, state: ClientState, isFirstUpdate: boolean): boolean {
    if (state.json === REMOVED || (this.#published.get(editor)?.clients.size ?? 0) >= MAX_CLIENTS) return false;
    const known = this.#states.get(client);
    const last = this.#lastClock(client);
    const isNew = known === undefined && state.clock > last;
    if (!isNew && !isFirstUpdate) return false;
    // A reconnecting client ignores the clocks that it knows from before, so all other clients must republish their
    // states. A client is certainly reconnecting if this room has seen it. An unseen client with a clock above 0 has
    // published before, perhaps before this room existed; one cluster prompt per room covers those clients.
    const mayBeOlderThanRoom = state.clock > 0 && this.#lastPromptId === undefined;
    if (last !== UNSEEN || mayBeOlderThanRoom) this.#scheduleClusterPrompt(`${client}/${state.clock}`);
    // The client is new here, but editors at other nodes may know this clock already, so prompt for a higher one.
    if (last === UNSEEN && state.clock > 0) this.#promptClient(editor, client, state);
    if (known !== undefined) this.#setState(client, { ...known, editor });
    return true;
  }

  /** Removes the clients of an editor that has left. A client that has moved to another node reappears at once. */
  leave(editor: object): void {
    const clients = this.#clientsOf(editor);
    for (const client of clients) this.#setState(client, undefined);
    this.#broadcast(clients);
    this.#applyRemote();
  }

  /** Memory of the states that an editor publishes. */
  publishedBytes(editor: object): number {
    return this.#published.get(editor)?.bytes ?? 0;
  }

  /** Memory that belongs to no editor: the states of other nodes, and the clocks of removed clients. */
  get commonBytes(): number {
    return this.#remoteBytes + (this.#removedClocks.size + this.#olderRemovedClocks.size) * REMOVED_CLOCK_BYTES;
  }

  /** All states, as one update. */
  encodeAll(): Uint8Array {
    return encodeStates([...this.#states]);
  }

  /**
   * Expires the clocks of removed clients; each is dropped at the second call after its removal. Calls must be at least
   * 15 seconds apart, which is the interval at which Yjs clients renew their states.
   */
  forgetRemoved(): void {
    this.#olderRemovedClocks = this.#removedClocks;
    this.#removedClocks = new Map();
  }

  /** Removes all shared states after the last editor has left. */
  close(): void {
    this.#cancelPromptTimer?.();
    this.#unwatch();
    for (const client of this.#sharedClients) this.#shareWithNodes(client, undefined);
    if (this.#lastPromptId !== undefined) this.#tryWritePresence(PROMPT_MEMBER, undefined);
  }

  #clientsOf(editor: object): number[] {
    return [...(this.#published.get(editor)?.clients ?? [])];
  }

  /** The last clock of a client that the editors at this node have seen, or UNSEEN. */
  #lastClock(client: number): number {
    return (
      this.#states.get(client)?.clock ??
      this.#removedClocks.get(client) ??
      this.#olderRemovedClocks.get(client) ??
      UNSEEN
    );
  }

  /** Stores or removes the state of a client, and updates its editor's list and the presence for other nodes. */
  #setState(client: number, state: KnownState | undefined): void {
    this.#accountState(client, 'remove');
    if (state === undefined || state.json === REMOVED) {
      this.#removedClocks.set(client, state?.clock ?? this.#lastClock(client));
      this.#states.delete(client);
    } else this.#states.set(client, state);
    this.#accountState(client, 'add');
    this.#shareWithNodes(client, this.#states.get(client));
  }

  /** Adds a client's stored state to the bookkeeping in `#published` or `#remoteBytes`, or takes it out. */
  #accountState(client: number, change: 'add' | 'remove'): void {
    const state = this.#states.get(client);
    if (state === undefined) return;
    const { editor, json } = state;
    // A character takes up to two bytes.
    const growth = (change === 'add' ? 1 : -1) * (STATE_BYTES + 2 * json.length);
    if (editor === undefined) {
      this.#remoteBytes += growth;
      return;
    }
    const published = this.#published.get(editor) ?? { clients: new Set(), bytes: 0 };
    this.#published.set(editor, published);
    published.bytes += growth;
    if (change === 'add') published.clients.add(client);
    else published.clients.delete(client);
  }

  #broadcast(clients: readonly number[], except?: object): void {
    if (clients.length === 0) return;
    const states = clients.map((client): [number, ClientState] => {
      const state = this.#states.get(client);
      return [client, state ?? { clock: this.#lastClock(client), json: REMOVED }];
    });
    this.#options.broadcast(encodeStates(states), except);
  }

  /** Makes a client republish its state with a clock above `clock`, by reporting it to its own editor as removed. */
  #promptClient(editor: object, client: number, { clock }: ClientState): void {
    this.#options.send(editor, encodeStates([[client, { clock, json: REMOVED }]]));
  }

  /** Makes the clients of all nodes publish their states again, after a short delay. */
  #scheduleClusterPrompt(promptId: string): void {
    this.#lastPromptId = promptId;
    this.#cancelPromptTimer ??= this.#options.timers.after(PROMPT_DELAY_MS, () => {
      this.#cancelPromptTimer = undefined;
      this.#promptLocalClients();
      this.#tryWritePresence(PROMPT_MEMBER, this.#lastPromptId);
    });
  }

  /** Makes the clients of this node publish their states again. */
  #promptLocalClients(): void {
    for (const [client, state] of this.#states) {
      if (state.editor === undefined) continue;
      const clock = state.clock + CLOCK_LEAP;
      this.#states.set(client, { ...state, promptedClock: clock });
      this.#promptClient(state.editor, client, { ...state, clock });
    }
  }

  /** Shares a client with other nodes as long as an editor here publishes it. */
  #shareWithNodes(client: number, state: KnownState | undefined): void {
    const mayShare =
      state?.editor !== undefined && (this.#sharedClients.has(client) || this.#sharedClients.size < MAX_SHARED);
    const isShared = mayShare && this.#tryWritePresence(client, { clock: state.clock, json: state.json });
    if (isShared) this.#sharedClients.add(client);
    // Withdraw the shared state. This includes a new state that is too large to share, because the old one is stale.
    else if (this.#sharedClients.delete(client)) this.#tryWritePresence(client, undefined);
  }

  /**
   * Sets the presence member `name@node` to `meta`, or removes it if `meta` is undefined. Returns false if the store
   * refuses the write, because `meta` is too large or the node is leaving the cluster.
   */
  #tryWritePresence(name: number | string, meta: ClientState | string | undefined): boolean {
    const member = `${name}@${this.#options.store.commands.node}`;
    try {
      if (meta === undefined) this.#presenceWriter?.leave(member);
      else this.#presenceWriter?.join(member, meta);
      return true;
    } catch (error) {
      if (!(error instanceof MerganserError)) throw error;
      return false;
    }
  }

  /** Prompts the local clients if another node has written a new cluster prompt. */
  #handleRemotePrompts(members: readonly Member[]): void {
    const before = this.#remotePromptIds;
    const prompts = members.filter(({ member }) => member.startsWith(PROMPT_MEMBER));
    this.#remotePromptIds = new Map(prompts.map(({ member, meta }) => [member, meta]));
    if (prompts.some(({ member, meta }) => typeof meta === 'string' && before.get(member) !== meta))
      this.#promptLocalClients();
  }

  /** Reads the states of other nodes from the presence, and broadcasts the differences to the editors at this node. */
  #applyRemote(): void {
    const members = (this.#presence?.members({ limit: MAX_READ_MEMBERS }) ?? []).filter(
      ({ node }) => node !== this.#options.store.commands.node,
    );
    this.#handleRemotePrompts(members);
    const before = this.#remoteStates;
    this.#remoteStates = newestStatesIn(members);
    const changed: number[] = [];
    for (const [client, state] of this.#remoteStates) {
      if (!this.#acceptsRemoteState(client, state, before.get(client))) continue;
      // Raise the clock above the last one that the editors here have seen, or they would ignore the state.
      this.#setState(client, {
        ...state,
        clock: Math.max(state.clock, this.#lastClock(client) + 1),
        editor: undefined,
      });
      changed.push(client);
    }
    // Removes the clients that other nodes no longer publish.
    for (const [client, { editor }] of this.#states) {
      if (editor !== undefined || this.#remoteStates.has(client)) continue;
      this.#setState(client, undefined);
      changed.push(client);
    }
    this.#broadcast(changed);
  }

  /** Whether a state from another node replaces the known one. `previous` is the one that was received before it. */
  #acceptsRemoteState(client: number, state: ClientState, previous: ClientState | undefined): boolean {
    const known = this.#states.get(client);
    if (known === undefined) return true;
    if (known.editor === undefined) return previous?.clock !== state.clock;
    // A local client moves to the other node only after its editor here has disconnected.
    return state.clock >= known.clock && !this.#options.isConnected(known.editor);
  }
}

/** The newest state of each client among the members of the presence. */
function newestStatesIn(members: readonly Member[]): Map<number, ClientState> {
  const newest = new Map<number, ClientState>();
  for (const { member, meta } of members) {
    // A member is named `client@node`. Cluster prompts fail `isClientState`, and are skipped.
    const client = Number.parseInt(member, 10);
    if (isClientState(meta) && (newest.get(client)?.clock ?? UNSEEN) < meta.clock) newest.set(client, meta);
  }
  return newest;
}

function isClientState(meta: unknown): meta is ClientState {
  const { json, clock } = (meta ?? {}) as Partial<ClientState>;
  return typeof json === 'string' && Number.isSafeInteger(clock);
}
