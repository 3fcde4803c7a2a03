/**
 * A room is one doc, a text or another structure of Yjs, with the editors that are connected to it. It speaks the
 * protocol of y-websocket (y-protocols: sync and awareness), so unmodified Yjs providers can connect to `/doc/KEY`. A
 * *provider* is the network library in the editor. *Awareness states* are the transient data of users, such as names
 * and cursors.
 *
 * An editor's update first goes into the store, and reaches the other editors like updates from other regions. Messages
 * are handled one after the other and in steps, so that a large doc does not keep the node from serving others.
 *
 * Nothing is queued for a slow editor. While its socket is full (`isFull`), `Editor.send` drops each message and
 * returns false. Once the socket has drained, `#catchUp` sends all missed changes as one update.
 *
 * Example of an editor that connects:
 *
 *   node     STEP_1: the state vector of the doc, which shows the operations that the node has
 *   editor   STEP_2: the operations that the node lacks
 *   editor   STEP_1: its own state vector
 *   node     STEP_2: the operations that the editor lacks
 *   both     UPDATE: each further change
 *
 * The life cycle of an editor:
 *
 *   connected   in `#editors`       from `enter` on
 *   lost        in `#lostEditors`   its connection broke. Its awareness states stay visible while it reconnects
 *   forgotten   in neither          the grace period is over, or the editor has closed its connection on purpose
 *
 * The room ends when its last editor is forgotten. It also reports its memory (`usedBytes`), and a node that is short
 * of memory can end it early (`freeMemory`, `release`).
 */
import * as decoding from 'lib0/decoding';
import type { WebSocket } from 'ws';
import { type ErrorCode, MerganserError } from '../../../base/error.js';
import { joinInSteps, type Steps } from '../../../base/steps.js';
import type { FrontendStore } from '../../../store/api/frontend-store.js';
import type { Doc, NewUpdate } from '../../../store/api/handles.js';
import type { TurnQueue } from '../../runtime/turn-queue.js';
import type { Timers } from '../../runtime/timers.js';
import { closeToFreeMemory, type TcpConnection } from '../../memory/connection-memory.js';
import type { MessagePace } from '../../runtime/websocket/message-pace.js';
import { TaskQueue } from '../../runtime/task-queue.js';
import { RoomAwareness } from './awareness.js';
import { isOfHocuspocus } from './hocuspocus.js';
import { onlyYWebsocket } from '../../http/doc-address.js';
import { Editor, type EditorId } from './editor.js';
import {
  AWARENESS,
  NO_STATES,
  PADDED_NO_STATES,
  QUERY_AWARENESS,
  sendInParts,
  sendStates,
  statesMessage,
  STEP_1,
  STEP_2,
  SYNC,
  syncMessage,
  UPDATE,
} from './room-messages.js';
import { operationCode } from '../../service/operation-codes.js';
import type { Recorder } from '../../service/recorder.js';

/** Close codes. Providers do not reconnect after 4400 to 4499. */
const REFUSED = 4400;
const DELETED = 4410;
export const TRY_AGAIN = 1013;
/** The connection ended without a close frame. */
const BROKEN = 1006;

/** Approximate memory of an editor whose connection broke, with its closed WebSocket. */
const LOST_EDITOR_BYTES = 8000;
/** Measured memory of a room with an empty doc. */
const ROOM_BYTES = 11_000;

/**
 * Forgetting a disconnected editor sends an awareness removal to each connected editor. If `freeMemory` would have to
 * send more removals than this, it ends the room instead.
 */
const MAX_REMOVALS = 5000;

/** An answer to STEP_1 above this size goes through `#sendLongAnswer`. */
const LONG_ANSWER_BYTES = 1 << 18;
/** Permanent errors. After any other one, the provider may try again. */
const PERMANENT_ERRORS: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'BAD_KEY',
  'BAD_VALUE',
  'KEY_TOO_LONG',
  'MALFORMED_MESSAGE',
  'TOO_MANY_CONFLICTS',
  'TYPE_CONFLICT',
  'VALUE_TOO_LARGE',
]);

const SYNC_CODE = operationCode('yjs', 'sync');
const AWARENESS_CODE = operationCode('yjs', 'awareness');

export interface RoomOptions {
  readonly store: FrontendStore;
  readonly key: string;
  readonly timers: Timers;
  readonly recorder: Recorder;
  /** Shares the event loop fairly between this room and the node's other busy clients. */
  readonly turns: TurnQueue;
  /** Limits how many messages of a socket are processed in one turn of the event loop. */
  readonly pace: MessagePace;
  /** How long an editor stays visible after its connection broke. */
  readonly graceMs: number;
  /** Runs a function of the room and handles its errors. */
  readonly guard: (work: () => void) => void;
  /** Whether the node is stopping, so that no editor will return. */
  readonly isStopping: () => boolean;
  /** Called when no editor is left and none may return. */
  readonly onEmpty: () => void;
}

export class Room {
  readonly #options: RoomOptions;
  readonly #doc: Doc;
  readonly #awareness: RoomAwareness;
  readonly #editors = new Set<Editor>();
  /**
   * Where `#catchUp` must start for each slow editor. Yjs identifies an operation by its author (client) and a sequence
   * number (clock). The inner map has the first missed clock of each client.
   */
  readonly #firstMissedClocks = new Map<Editor, Map<number, number>>();
  /** The state vector of each editor's unanswered STEP_1. */
  readonly #stateRequests = new Map<Editor, Uint8Array>();
  /** The *lost* editors: their connection broke, and they may return. Each value cancels the editor's grace timer. */
  readonly #lostEditors = new Map<EditorId, () => void>();
  /** Runs the work on the doc, one task at a time. */
  readonly #tasks: TaskQueue;
  /** A separate queue for sending long answers. If they waited behind `#tasks`, many could pile up in memory. */
  readonly #longAnswers: TaskQueue;
  /** Whether a task of `#queueFollow` is queued and has not begun. */
  #isFollowQueued = false;
  /** Whether the room ends to free its memory. */
  #isReleased = false;
  /** Ends the room's subscriptions to the key, the Yjs doc and the awareness states. */
  readonly #stopFollowing: () => void;

  /** Errors: BAD_KEY, KEY_TOO_LONG, TYPE_CONFLICT, OUT_OF_MEMORY. */
  constructor(options: RoomOptions) {
    const { store, key, timers } = options;
    this.#options = options;
    this.#tasks = new TaskQueue(options.turns);
    this.#longAnswers = new TaskQueue(options.turns);
    this.#doc = store.doc(key);
    // `followInSteps` brings the Yjs doc up to date with the store. Run its first step now, so that the constructor
    // throws if the key has another type. The remaining steps run as the first task.
    const opening = this.#doc.followInSteps();
    opening.next();
    const unwatch = store.watch('doc', key, () => this.#queueFollow());
    let unobserve = (): void => undefined;
    this.#enqueue(function* observed(this: Room) {
      yield* opening;
      unobserve = this.#doc.observeShared((update) => this.#broadcastChange(update));
    });
    this.#awareness = new RoomAwareness({
      store,
      key,
      timers,
      isConnected: (id) => this.#connected(id) !== undefined,
      send: (id, states) => {
        const editor = this.#connected(id);
        if (editor !== undefined) sendStates(editor, states);
      },
      broadcast: (states, except) => this.#broadcastStates(states, except),
    });
    this.#stopFollowing = () => {
      unwatch();
      unobserve();
      this.#awareness.close();
    };
  }

  /** Number of connected editors. */
  get size(): number {
    return this.#editors.size;
  }

  /** Memory used for all editors together, in bytes: the room, its Yjs doc, and the editors that may return. */
  usedBytes(): number {
    return this.#isReleased ? 0 : ROOM_BYTES + this.#doc.usedBytes + this.#awareness.commonBytes + this.#lostBytes();
  }

  #lostBytes(): number {
    let bytes = 0;
    for (const editor of this.#lostEditors.keys()) bytes += LOST_EDITOR_BYTES + this.#awareness.publishedBytes(editor);
    return bytes;
  }

  /**
   * Called when the node is over its memory budget. Forgets the lost editors if they hold most of the room's memory,
   * and otherwise ends the room.
   */
  freeMemory(reason: MerganserError): void {
    const removals = this.#lostEditors.size * this.#editors.size;
    if (removals <= MAX_REMOVALS && this.#lostBytes() > this.usedBytes() / 2) this.#forgetLostEditors();
    else this.release(reason);
  }

  /** Ends the room, because the node has no memory for it. Editors may reconnect and resend unprocessed updates. */
  release(reason: MerganserError): void {
    this.#isReleased = true;
    for (const editor of this.#editors) {
      // If the socket has closed already, its close task is still queued. A released room aborts its tasks, so handle
      // the close here.
      if (editor.socket.readyState === editor.socket.CLOSED) this.#handleClose(editor, BROKEN);
      else closeToFreeMemory(editor.socket, reason);
    }
    this.#forgetLostEditors();
  }

  /** Adds an editor. Returns a function that reports the memory used for this editor alone, in bytes. */
  enter(socket: WebSocket, tcp: TcpConnection, from: string, isViewer = false): () => number {
    if (this.#isReleased) {
      socket.close(TRY_AGAIN, 'OVER_BUDGET');
      // If the room was released before its first editor entered, no close event will end it, so end it here.
      this.#endIfEmpty();
      return () => 0;
    }
    const onWritable = (): void =>
      this.#enqueue(function* catchUp(this: Room) {
        yield* this.#catchUp(editor);
      });
    const editor: Editor = new Editor(socket, tcp, onWritable);
    editor.isViewer = isViewer;
    this.#editors.add(editor);
    this.#options.pace.listen(socket, (data) =>
      this.#receive(editor, from, Array.isArray(data) ? data : [data as Buffer]),
    );
    // Queue the close as a task, so that the messages received before it are handled first.
    socket.on('close', (code) => {
      if (this.#isReleased) return this.#options.guard(() => this.#handleClose(editor, code));
      this.#enqueue(function* leave(this: Room) {
        yield;
        this.#handleClose(editor, code);
      });
    });
    this.#enqueue(function* welcome(this: Room) {
      editor.send(...syncMessage(STEP_1, yield* this.#doc.stateVectorInSteps()));
    });
    return () =>
      editor.usedBytes + (this.#stateRequests.get(editor)?.length ?? 0) + this.#awareness.publishedBytes(editor.id);
  }

  /**
   * Queues work on the doc after all earlier work. `work` is a generator, and other clients can run at each `yield`.
   */
  #enqueue(work: (this: Room) => Steps<void>): void {
    this.#tasks.add(this.#runGuarded(work.call(this)));
  }

  /** Runs the steps of a task until the room is released, and passes an error to `guard`. */
  *#runGuarded(work: Steps<void>): Steps<void> {
    try {
      for (let step = work.next(); step.done !== true; step = work.next()) {
        yield step.value;
        if (this.#isReleased) {
          work.return();
          return;
        }
      }
    } catch (error) {
      this.#options.guard(() => {
        // Without memory for its doc, the room cannot forward changes. Disconnect the editors, so that they retry.
        if (error instanceof MerganserError && error.code === 'OUT_OF_MEMORY')
          this.release(new MerganserError('OVER_BUDGET', error.message));
        throw error;
      });
    }
  }

  /** After a change of the key, queues a task that updates the Yjs doc, which triggers `#broadcastChange`. */
  #queueFollow(): void {
    if (this.#isFollowQueued) return;
    this.#isFollowQueued = true;
    this.#enqueue(function* follow(this: Room) {
      this.#isFollowQueued = false;
      yield* this.#doc.followInSteps();
    });
  }

  /** The periodic liveness check: disconnects silent editors, and pings the others. */
  probe(): void {
    // Use the same interval to expire the tombstones of removed awareness states.
    this.#awareness.forgetRemoved();
    for (const editor of this.#editors) {
      editor.probe();
      // Send a keep-alive, because a provider reconnects if it receives no message for 30 seconds.
      sendStates(editor, NO_STATES);
    }
  }

  /** Closes every connection, and ends all grace periods. */
  close(code: number, reason: string): void {
    for (const { socket } of this.#editors) socket.close(code, reason);
    this.#forgetLostEditors();
  }

  #forgetLostEditors(): void {
    for (const [editor, cancel] of this.#lostEditors) {
      cancel();
      this.#forget(editor);
    }
  }

  /** Terminates the remaining connections. */
  terminate(): void {
    for (const { socket } of this.#editors) socket.terminate();
  }

  #handleClose(editor: Editor, code: number): void {
    // `release` may have handled a close whose event was still waiting behind messages.
    if (!this.#editors.delete(editor)) return;
    this.#firstMissedClocks.delete(editor);
    this.#stateRequests.delete(editor);
    const { timers, graceMs, guard, isStopping } = this.#options;
    const mayReturn = (code === BROKEN || code === TRY_AGAIN) && !isStopping() && !this.#isReleased;
    const { id } = editor;
    if (!mayReturn) return this.#forget(id);
    this.#lostEditors.set(
      id,
      timers.after(graceMs, () => guard(() => this.#forget(id))),
    );
  }

  /** Removes the awareness states of a disconnected editor, and ends the room after its last editor. */
  #forget(editor: EditorId): void {
    this.#lostEditors.delete(editor);
    this.#awareness.leave(editor);
    this.#endIfEmpty();
  }

  #endIfEmpty(): void {
    if (this.#editors.size > 0 || this.#lostEditors.size > 0) return;
    this.#stopFollowing();
    this.#options.onEmpty();
  }

  /** Queues the processing of one message, given as its WebSocket fragments. An error closes the connection. */
  #receive(editor: Editor, from: string, fragments: Uint8Array[]): void {
    let isDone = false;
    const length = fragments.reduce((sum, fragment) => sum + fragment.length, 0);
    editor.unprocessedBytes += length;
    this.#enqueue(function* receive(this: Room) {
      try {
        // `splice` empties `fragments`, so that their memory can be freed once they are joined.
        const message = fragments.length === 1 ? (fragments[0] as Uint8Array) : yield* joinInSteps(fragments.splice(0));
        if (!editor.isGreeted && isOfHocuspocus(message)) editor.socket.close(REFUSED, onlyYWebsocket().message);
        const { recorder, key } = this.#options;
        const code = message[0] === SYNC ? SYNC_CODE : AWARENESS_CODE;
        recorder.count(code);
        yield* recorder.slowLog.timeSteps(this.#process(editor, decoding.createDecoder(message)), code, key, from);
      } catch (error) {
        const code = error instanceof MerganserError ? error.code : 'MALFORMED_MESSAGE';
        editor.socket.close(PERMANENT_ERRORS.has(code) ? REFUSED : TRY_AGAIN, code);
      }
      isDone = true;
      editor.unprocessedBytes -= length;
      if (editor.socket.isPaused) editor.socket.resume();
    });
    // A short task is usually done when `#enqueue` returns. If not, apply backpressure until the task resumes the
    // socket.
    if (!isDone) editor.pause();
  }

  *#process(editor: Editor, decoder: decoding.Decoder): Steps<void> {
    const kind = decoding.readVarUint(decoder);
    if (kind === SYNC) yield* this.#processSync(editor, decoder);
    else if (kind === AWARENESS) {
      // Before `#greet`, the editor knows no states of other users. So all states in
      // this message are its own.
      const isFirst = !editor.isGreeted;
      if (!editor.isViewer)
        yield* this.#awareness.receiveInSteps(editor.id, decoding.readVarUint8Array(decoder), isFirst);
      this.#greet(editor);
    } else if (kind === QUERY_AWARENESS) sendStates(editor, this.#awareness.encodeAll());
    else throw new MerganserError('MALFORMED_MESSAGE', `unknown kind of message ${kind}`);
  }

  *#processSync(editor: Editor, decoder: decoding.Decoder): Steps<void> {
    const step = decoding.readVarUint(decoder);
    const bytes = decoding.readVarUint8Array(decoder);
    if (step === STEP_2 || step === UPDATE) {
      // Catch up with the store first. If the doc was deleted, drop the update, which would create the doc again.
      yield* this.#doc.followInSteps();
      if (editor.hasDeletedDoc) return;
      if (!editor.isViewer) yield* this.#doc.applyInSteps(bytes);
      // A provider sends its own awareness state, if any, before this message. So it can now receive the other states.
      this.#greet(editor);
      return;
    }
    if (step !== STEP_1) throw new MerganserError('MALFORMED_MESSAGE', `unknown sync step ${step}`);
    // Keep a copy of the state vector, since `bytes` is a view of the whole message. If the editor's socket is full,
    // `#catchUp` answers later.
    this.#stateRequests.set(editor, yield* joinInSteps([bytes]));
    if (!editor.isFull) yield* this.#answerStateRequest(editor);
  }

  /** Sends an editor everything that it missed while it read slowly. */
  *#catchUp(editor: Editor): Steps<void> {
    if (this.#stateRequests.has(editor)) yield* this.#answerStateRequest(editor);
    else if (this.#firstMissedClocks.has(editor))
      this.#sendDoc(editor, UPDATE, yield* this.#doc.updateInSteps(this.#firstMissedClocks.get(editor)));
    if (editor.isGreeted) sendStates(editor, this.#awareness.encodeAll());
  }

  /** Answers an editor's request for missing operations. Errors: BAD_ARGUMENT. */
  *#answerStateRequest(editor: Editor): Steps<void> {
    const update = yield* this.#doc.updateInSteps(this.#stateRequests.get(editor));
    if (update.length <= LONG_ANSWER_BYTES) this.#sendDoc(editor, STEP_2, update);
    else this.#sendLongAnswer(editor, update);
  }

  /**
   * Like `#sendDoc`, but measures the connection first, and splits the answer if the connection is slow. A provider
   * reconnects after 30 seconds without a complete message, so it would request an unsplit answer forever. Other long
   * messages need no splitting: if they time out, the provider reconnects and receives their content through this
   * method.
   */
  #sendLongAnswer(editor: Editor, update: Uint8Array): void {
    if (!editor.send(...statesMessage(PADDED_NO_STATES))) return;
    this.#firstMissedClocks.delete(editor);
    this.#stateRequests.delete(editor);
    // Measure how long the editor takes to read the padding. All other messages to the editor are dropped until
    // `sendInParts` calls `sendHeld`.
    editor.measureAndHold(update.length, (ms) =>
      this.#longAnswers.add(this.#runGuarded(sendInParts(editor, update, ms))),
    );
  }

  /** Sends everything that an editor lacks. If its socket has filled meanwhile, the next `#catchUp` tries again. */
  #sendDoc(editor: Editor, step: number, update: Uint8Array): void {
    if (!editor.send(...syncMessage(step, update))) return;
    this.#firstMissedClocks.delete(editor);
    this.#stateRequests.delete(editor);
  }

  /**
   * Sends an editor the awareness states of the others, once. Call this only after the editor had the chance to send
   * its own states: providers echo all states that they receive, and the room could not distinguish the editor's own
   * states from these echoes.
   */
  #greet(editor: Editor): void {
    if (editor.isGreeted) return;
    editor.isGreeted = true;
    sendStates(editor, this.#awareness.encodeAll());
  }

  /** Sends a change of the doc to all editors. `undefined` means that the doc was deleted. */
  #broadcastChange(update: NewUpdate | undefined): void {
    if (update === undefined) {
      for (const editor of this.#editors) editor.hasDeletedDoc = true;
      return this.close(DELETED, 'NOT_FOUND');
    }
    const message = syncMessage(UPDATE, update.bytes);
    for (const editor of this.#editors) if (!editor.send(...message)) this.#noteMissed(editor, update);
  }

  /** Remembers the first operation of each Yjs client in an update that was not sent. */
  #noteMissed(editor: Editor, update: NewUpdate): void {
    const missed = this.#firstMissedClocks.get(editor) ?? new Map<number, number>();
    this.#firstMissedClocks.set(editor, missed);
    for (const [client, clock] of update.starts()) missed.set(client, Math.min(clock, missed.get(client) ?? clock));
  }

  #connected(id: object): Editor | undefined {
    const editor = (id as EditorId).deref();
    return editor !== undefined && this.#editors.has(editor) ? editor : undefined;
  }

  #broadcastStates(states: Uint8Array, except: object | undefined): void {
    const message = statesMessage(states);
    for (const editor of this.#editors) if (editor.id !== except && editor.isGreeted) editor.send(...message);
  }
}
