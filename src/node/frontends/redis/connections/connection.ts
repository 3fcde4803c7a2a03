/**
 * The connection of one Redis client. It executes the requests in their order, usually as soon as they arrive, and
 * sends the replies to all requests that arrived together in one write. Pushed messages leave with these replies, or
 * together after the turn (output.ts).
 *
 * `#receive` buffers the bytes of the socket. `#work` then calls `#executeNext` in a loop, which parses one request and
 * executes it (execution.ts). A command has one of three results:
 *
 *   it has written its reply     the usual case
 *   it returns steps             a long command, as a generator that can pause between its steps (`#continueSteps`)
 *   it returns `Blocked`         a command such as BLPOP, which waits for other clients (`#block`)
 *
 * All connections write their replies into one shared buffer (`host.replies`). A connection must therefore empty the
 * buffer before another connection executes commands.
 *
 * The connection executes no requests (`#mustWait`) while it is
 *
 *   paused    the client has used up its time slice (runtime/turn-share.ts), and other clients are served first;
 *             or its command waits for a key that another client has locked (*held*), or for room in the *outbox*,
 *             the queue of published messages for other nodes
 *   full      the client does not read its replies. The node then stops reading from the client as well
 *   blocked   a command waits for other clients
 *   ending    this node is closing the connection
 *
 * `#workIfReady` continues when a wait is over. Two kinds of commands wait only while the connection is paused, because
 * other clients depend on them: a write that has begun, and the command of the *large reader*, the one client at a time
 * that may hold much memory for a read (large-reads.ts).
 *
 * A client that has not authenticated can send only short requests, and is disconnected after some seconds.
 */
import { NO_PERMISSIONS } from '../../../access/permissions.js';
import { noteCredentials, noteCredentialsEnd } from '../../../access/strangers.js';
import type { Socket } from 'node:net';
import type { MerganserError } from '../../../../base/error.js';
import { isSteps, LATER, type Steps } from '../../../../base/steps.js';
import { TurnShare } from '../../../runtime/turn-share.js';
import { LONG_ANSWER_BYTES } from '../../../memory/read-pace.js';
import { answerWhileBusy } from './busy-replies.js';
import { Client, type ClientConnection, type ConnectionState } from './client.js';
import { type Blocked, changesData, type Context, type Route } from '../execution/command.js';
import { COMMANDS } from '../execution/command-table.js';
import { DirectSocket } from '../../../runtime/private-apis/node/direct-socket.js';
import { attempt, commandOf, execute } from '../execution/execution.js';
import { isAwaitedByLargeReader } from '../execution/large-reads.js';
import { BATCH_BYTES, Output, type Outputs } from './output.js';
import { RedisError, textOfError } from '../resp/redis-error.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import { mustWaitForHold } from '../execution/request-keys.js';
import { RequestReader } from '../resp/request-reader.js';
import type { Server } from '../server/server.js';
import { waitBytes } from './waiting-clients.js';
import { RefusedLogin } from '../../../service/login.js';

/** The memory budget is checked whenever the unsent messages of a connection have grown by this many bytes. */
const CHECKED_BYTES = 1 << 20;
/** With more buffered input than this, the memory budget is checked, and a connection that must wait stops reading. */
const LARGE_INPUT_BYTES = 1 << 20;
/**
 * A command that blocks with more memory than this triggers a check of the memory budget at once. Otherwise many such
 * commands could pile up before the next regular check.
 */
const LARGE_WAIT_BYTES = 16 << 10;
/** The largest incomplete request of a client without credentials. */
const MAX_UNAUTHENTICATED_BYTES = 64 << 10;
/**
 * A client that disconnects during a write has *departed* (`Server.departed`). Its write is still completed, but the
 * memory budget no longer counts it. To bound the memory, clients with more buffered input than this wait until that
 * write ends.
 */
const MAX_BYTES_BESIDE_DEPARTED = 64 << 10;
/** How long a client may take to authenticate. Otherwise clients without credentials could occupy all connections. */
const AUTHENTICATION_MS = 10_000;
/** How long a client may take to read its last replies and close its half of an ended connection. */
const ENDING_MS = 60_000;

/**
 * After this idle time, TCP keep-alive probes whether the client still exists. Otherwise a client whose machine has
 * failed would keep its connection, and its BLPOP would remove an element that is never received.
 */
const PROBE_AFTER_MS = 60_000;

/** The token of a client at a node that requires none. */
const NO_TOKEN = '';
/** A publisher polls at this interval while the outbox, which holds the messages for other nodes, is full. */
const FULL_OUTBOX_MS = 2;
/** A request is repeated at this interval while its partition is being handed over. */
const HANDOVER_MS = 1;

/** The objects that all connections share. */
export interface ConnectionHost {
  readonly server: Server;
  /** Undefined without partitions. */
  readonly newRoute: ((context: Context) => Route) | undefined;
  readonly replies: ReplyWriter;
  /**
   * A second writer for pushed messages (such as those of PUBLISH), because `replies` may hold an incomplete reply to
   * another client.
   */
  readonly messages: ReplyWriter;
  readonly outputs: Outputs;
  /** Checks the memory for connections, because a request or a command grows. It may destroy the connection. */
  noteGrowth(): void;
}

/** Exists while a command such as BLPOP waits for other clients. */
interface BlockedState {
  /** Removes the command's timer and watchers, without a reply. */
  readonly unblock: () => void;
  /** Ends the command early: with this error, or else with the reply for a timeout. */
  readonly interrupt: (error?: string) => void;
  /** Memory for the keys of the command. */
  readonly bytes: number;
}

export class RedisConnection implements ClientConnection {
  readonly address: string;
  readonly localAddress: string;
  readonly client: Client;
  isEnding = false;
  readonly #host: ConnectionHost;
  readonly #socket: Socket;
  /** Reads and writes `#socket` without the overhead of Node.js streams. */
  readonly #direct: DirectSocket;
  readonly #output: Output;
  #reader = new RequestReader();
  readonly #context: Context;
  /** Measures how much of its time slice this client has used. */
  readonly #turnShare: TurnShare;
  /** The remaining steps of a long command that has begun. */
  #steps: Steps<void> | undefined;
  /** Whether the long command in `#steps` changes data. */
  #stepsChangeData = false;
  /** Whether CLIENT REPLY suppresses the reply to the last command that began in steps, such as EXEC. */
  #areStepsSilent = false;
  #endsAfterSteps = false;
  #blocked: BlockedState | undefined;
  /** Whether the connection waits for a later turn, for the end of a hold (held-keys.ts), or for `#pauseForMs`. */
  #isPaused = false;
  /** Whether `#reader.request` is parsed but had to wait. It must be executed before the next request is parsed. */
  #isPostponed = false;
  /** Backpressure: set when too many replies are unsent, and cleared when the socket has drained. */
  #isOutputFull = false;
  /** Whether the client has ended its half of the connection. The requests that it has sent are still executed. */
  #hasInputEnded = false;
  /** Whether requests are being executed now. */
  #isWorking = false;
  /** How long the next replies are held back, because the client has sent wrong credentials. */
  #loginPenaltyMs = 0;
  /** Pushed messages that a command of this client has caused. They are sent after the reply to that command. */
  readonly #ownMessages: Buffer[] = [];
  #ownMessageBytes = 0;
  /** Stops watching whether the client's access token is still valid. */
  #unfollowToken: (() => void) | undefined;
  /** Cancels the timer of `#destroyAfter`. */
  #cancelDestroyTimer: (() => void) | undefined;

  constructor(host: ConnectionHost, socket: Socket, id: number) {
    const { server, replies: reply } = host;
    this.#host = host;
    this.#turnShare = new TurnShare(server.service.turns);
    this.#socket = socket;
    this.#output = new Output(host.outputs, (bytes) => this.#write(bytes));
    this.address = `${socket.remoteAddress}:${socket.remotePort}`;
    this.localAddress = `${socket.localAddress}:${socket.localPort}`;
    this.client = new Client(id, this);
    this.#context = {
      keyspace: server.keyspace,
      store: server.keyspace.store,
      strings: server.keyspace.strings,
      route: undefined,
      reply,
      client: this.client,
      server,
      commands: COMMANDS,
      call: (request) => execute(this.#context, request),
    };
    this.#context.route = host.newRoute?.(this.#context);
    if (server.service.access.isOpen) this.authenticate(NO_TOKEN);
    else this.#destroyAfter(AUTHENTICATION_MS);
    socket.setNoDelay(true);
    socket.setKeepAlive(true, PROBE_AFTER_MS);
    this.#direct = new DirectSocket(socket, (bytes) => this.#receive(bytes));
    socket.on('drain', () => {
      this.#isOutputFull = false;
      this.#workIfReady();
    });
    socket.on('end', () => {
      this.#hasInputEnded = true;
      if (this.#isFinished) this.end();
    });
    socket.on('close', () => server.service.internalErrors.run(() => this.#cleanUp()));
  }

  get isReachable(): boolean {
    return this.#socket.writable;
  }

  /**
   * Whether a command that changes data has begun and not ended. It continues even if its client leaves or does not
   * read. Otherwise a SET that has removed a part of the old value would leave neither value.
   */
  get isWriting(): boolean {
    // EXEC and SWAPDB set `mustFinishCommand`.
    return this.client.mustFinishCommand || this.#stepsChangeData;
  }

  get hasLongCommand(): boolean {
    return this.#steps !== undefined;
  }

  get state(): ConnectionState {
    return {
      idleMs: this.#turnShare.idleMs ?? Date.now() - this.client.connectedAt,
      isBlocked: this.#blocked !== undefined,
      inputBytes: this.#reader.usedBytes,
      outputBytes: this.#unsentBytes,
    };
  }

  /** Memory for requests and replies, in bytes. */
  usedBytes(): number {
    // A command that may hold much memory is limited by large-reads.ts, and does not count towards the budget.
    const mayBeLarge = this.#isLargeReader || isAwaitedByLargeReader(this.#host.server, this.client);
    const commandBytes = mayBeLarge ? 0 : this.client.commandBytes;
    const blockedBytes = this.#blocked?.bytes ?? 0;
    return this.#reader.heldBytes + this.client.usedBytes() + commandBytes + blockedBytes + this.#unsentBytes;
  }

  get #unsentBytes(): number {
    return this.#socket.writableLength + this.#output.collectedBytes + this.#ownMessageBytes;
  }

  get #isLargeReader(): boolean {
    return this.#host.server.largeReader === this.client;
  }

  /** Gives the client the permissions of a token. If the token is refused, throws and sets `#loginPenaltyMs`. */
  authenticate(token: string): void {
    const identity = this.#host.server.service.login.withToken(token, this.#socket.remoteAddress);
    if (identity instanceof RefusedLogin) {
      this.#loginPenaltyMs = identity.delayMs;
      throw identity.error;
    }
    // A client that logs in again with the same credentials keeps its subscriptions and shares.
    if (identity.credential === this.client.credential) this.#unfollowToken?.();
    else this.#dropCredentials();
    this.client.permissions = identity.permissions;
    this.client.credential = identity.credential;
    if (!this.client.isAuthenticated) this.#markAuthenticated();
    // The callback runs when the token ceases to be valid.
    this.#unfollowToken = identity.follow('Redis client', (error) => {
      // A running transaction outlives its connection. Remove the permissions, so that its remaining commands fail.
      this.client.permissions = NO_PERMISSIONS;
      this.fail(error);
      // Count the socket as unauthenticated again, so that it can be evicted if the client keeps it open.
      noteCredentialsEnd(this.#socket);
    });
  }

  logOut(): void {
    this.#dropCredentials();
    if (this.#host.server.service.access.isOpen) return this.authenticate(NO_TOKEN);
    this.client.isAuthenticated = false;
    this.#destroyAfter(AUTHENTICATION_MS);
  }

  /**
   * Removes the client's permissions, and ends its subscriptions and its shares of gauges and presences. Its watched
   * keys count as changed, because other credentials may not allow it to read them.
   */
  #dropCredentials(): void {
    this.#unfollowToken?.();
    this.#unfollowToken = undefined;
    this.#host.server.channels.remove(this.client);
    this.#host.server.monitors.remove(this.client);
    const { watched } = this.client;
    for (const [key, watch] of watched) watched.set(key, { ...watch, hasChanged: () => true });
    this.client.dropShares();
    this.client.permissions = NO_PERMISSIONS;
    this.client.credential = '';
  }

  #markAuthenticated(): void {
    this.client.isAuthenticated = true;
    // Unauthenticated sockets can be evicted to make room for new connections. Exempt this socket.
    noteCredentials(this.#socket);
    this.#cancelDestroyTimer?.();
    this.#cancelDestroyTimer = undefined;
  }

  /** Sends a message that answers no request, such as a published message. It arrives between two replies. */
  push(write: (reply: ReplyWriter) => void): void {
    if (!this.isReachable) return;
    const { messages } = this.#host;
    messages.respVersion = this.client.respVersion;
    write(messages);
    const message = messages.take();
    const before = this.#unsentBytes;
    // The client's own command has caused the message, and its reply comes first.
    if (this.#isWorking) {
      this.#ownMessages.push(Buffer.from(message));
      this.#ownMessageBytes += message.length;
    } else this.#output.sendSoon(message);
    // One PUBLISH can push thousands of messages, one for each pattern, so the budget is checked as they add up.
    if (Math.floor(this.#unsentBytes / CHECKED_BYTES) > Math.floor(before / CHECKED_BYTES)) this.#host.noteGrowth();
  }

  /** Queues the replies so far for sending, followed by the messages that were held back in `#ownMessages`. */
  #sendOwnMessages(): void {
    if (this.#ownMessages.length === 0) return;
    this.#output.sendSoon(this.#host.replies.take());
    this.#ownMessageBytes = 0;
    this.#output.sendSoon(Buffer.concat(this.#ownMessages.splice(0)));
  }

  /**
   * Called while another client's script has blocked the event loop for too long. Reads the socket synchronously, and
   * answers the requests, mostly with a BUSY error.
   */
  answerWhileBusy(): void {
    const { isAuthenticated, replyMode } = this.client;
    const isIdle = !this.#isWorking && !this.#mustWait && this.#steps === undefined && !this.#isPostponed;
    if (!isIdle || !isAuthenticated || replyMode !== 'on' || this.#reader.usedBytes > LARGE_INPUT_BYTES) return;
    const bytes = this.#direct.readNow();
    if (bytes === undefined) return;
    this.#reader.add(bytes);
    let isMalformed = false;
    this.push((reply) => {
      try {
        while (this.#reader.next()) answerWhileBusy({ ...this.#context, reply }, this.#reader.request);
      } catch (error) {
        if (!(error instanceof RedisError)) throw error;
        reply.error(error.message);
        isMalformed = true;
      }
    });
    // Flush now. Output normally leaves after the turn, but the script blocks the event loop until it ends.
    this.#output.flush();
    if (isMalformed) this.end();
  }

  /** For CLIENT UNBLOCK: ends a blocked command with `error`, or as if it had timed out. False if none is blocked. */
  interrupt(error?: string): boolean {
    const isWaiting = this.#blocked !== undefined;
    this.#blocked?.interrupt(error);
    return isWaiting;
  }

  /** Closes the connection gracefully, after the replies so far. If `#work` is running, it ends the socket itself. */
  end(): void {
    this.isEnding = true;
    this.#blocked?.unblock();
    if (!this.#isWorking) this.#endSocket();
  }

  endAfterCommand(): void {
    if (this.hasLongCommand) this.#endsAfterSteps = true;
    else this.end();
  }

  /** Ends the connection with an error that the client receives. */
  fail(error: MerganserError): void {
    if (!this.isEnding) this.push((reply) => reply.error(textOfError(error)));
    this.end();
  }

  /** Closes the connection and frees its memory. A command that has begun to change data is completed. */
  destroy(): void {
    this.#socket.destroy();
  }

  /**
   * Like `destroy`, for a connection that exceeds the memory budget. A paused transaction that only reads gets `reason`
   * as the reply to EXEC. A transaction that writes gets no error, because its client would assume it had no effect.
   */
  release(reason: MerganserError): void {
    this.client.isOverBudget = true;
    if (this.client.isInReadingTransaction && this.#isPaused) {
      // If the pause has only just begun, the replies to earlier requests are still in the shared writer.
      if (this.#isWorking) this.#sendReplies();
      if (!this.#areStepsSilent) this.#output.send(Buffer.from(`-${textOfError(reason)}\r\n`));
    }
    this.destroy();
  }

  /** Like `destroy`, but also gives up a command that is changing data. Used when the node has stopped. */
  abort(): void {
    this.#stepsChangeData = false;
    this.destroy();
  }

  /** Ends the sending half of the connection. The client reads its last replies, and then ends the other half. */
  #endSocket(): void {
    this.#output.flush();
    this.#socket.end();
    // Keep reading, to notice when the client closes its half. `#receive` drops the bytes.
    this.#socket.resume();
    this.#destroyAfter(ENDING_MS);
  }

  /** Destroys the connection after this time, unless such a timer is running already. */
  #destroyAfter(ms: number): void {
    if (this.#socket.destroyed) return;
    this.#cancelDestroyTimer ??= this.#host.server.service.timers.after(ms, () => this.destroy());
  }

  #receive(bytes: Buffer): void {
    if (this.isEnding) return;
    this.#reader.add(bytes);
    if (!this.client.isAuthenticated && this.#reader.usedBytes > MAX_UNAUTHENTICATED_BYTES) return this.destroy();
    if (this.#reader.usedBytes > LARGE_INPUT_BYTES) this.#host.noteGrowth();
    if (this.#socket.destroyed) return;
    if (!this.#mustWait) this.#workUnlessTurnIsFull();
    else if (this.#reader.usedBytes > LARGE_INPUT_BYTES) this.#socket.pause();
  }

  /**
   * Executes the requests now, or in a later turn of the event loop if other clients have used up this turn. Otherwise
   * many connections that each stay within their time slice would add up to a long turn.
   */
  #workUnlessTurnIsFull(): void {
    const { turns } = this.#host.server.service;
    if (!turns.isFull) return this.#work();
    this.#isPaused = true;
    this.#socket.pause();
    // `addArrived` queues the new request ahead of long work that has paused.
    turns.addArrived(() => this.#unpause());
  }

  /** Whether no request can be executed now. */
  get #mustWait(): boolean {
    // A command on which other clients depend continues even if the connection is full or ending: a write that has
    // begun, or the one read that may hold much memory, for which other large reads wait (large-reads.ts).
    if (this.isWriting || this.#isLargeReader) return this.#isPaused;
    // Any other command that has begun continues in a full connection too: later reads may queue behind it.
    const isHeldBack = this.#isOutputFull && this.#steps === undefined;
    return this.#isPaused || isHeldBack || this.isEnding || this.#blocked !== undefined;
  }

  /**
   * Whether the client has ended its input, and nothing is left to execute. A blocked command counts as finished: its
   * client has left, so it must not pop an element.
   */
  get #isFinished(): boolean {
    const isBlocked = this.#blocked !== undefined;
    const mayHaveRequestsLeft = this.#isPaused || this.#isOutputFull;
    return this.#hasInputEnded && (isBlocked || !mayHaveRequestsLeft);
  }

  #unpause(): void {
    this.#isPaused = false;
    this.#workIfReady();
  }

  /** Executes requests again after one reason to wait has ended, unless another reason remains. */
  #workIfReady(): void {
    if (!this.#mustWait) this.#work();
    if (!this.#mustWait || this.#readsWhileBlocked) this.#socket.resume();
  }

  /** Whether a blocked connection reads its socket. Only then does it notice that its client has left. */
  get #readsWhileBlocked(): boolean {
    return this.#blocked !== undefined && this.#reader.usedBytes <= LARGE_INPUT_BYTES;
  }

  /** Executes requests until no complete request is left, or the client has to wait. */
  #work(): void {
    const { replies, server } = this.#host;
    // Commands read these fields of objects that all connections share, so they are set anew for each batch.
    server.refusal = server.service.refusal;
    server.hasReadClock = false;
    replies.respVersion = this.client.respVersion;
    this.#isWorking = true;
    this.#turnShare.beginWork();
    this.#turnShare.beginBatch();
    try {
      while (!this.#mustWait && this.#executeNext()) {
        const isBatchFull = replies.size >= BATCH_BYTES;
        if (isBatchFull) this.#sendReplies();
        // A pipeline is not atomic, so it can pause after any command that may have taken long.
        const mayBeLong = isBatchFull || !this.#reader.request.wasQuick;
        if (mayBeLong || this.#turnShare.countQuickOperation()) this.#pauseIfSliceUsed();
      }
    } catch (error) {
      // Errors of commands have become replies. This is a protocol error or a bug, so the connection ends.
      replies.error(
        error instanceof RedisError ? error.message : textOfError(server.service.internalErrors.report(error)),
      );
      this.isEnding = true;
      this.#stepsChangeData = false;
    }
    this.#turnShare.endWork();
    this.#isWorking = false;
    if (this.#steps === undefined && this.#blocked === undefined) this.#context.route?.release();
    // Messages can be left if an error has ended the loop.
    this.#sendOwnMessages();
    this.#sendReplies();
    if (this.#socket.destroyed) this.#cleanUp();
    else if (this.isEnding) this.#endSocket();
    else if (this.#isFinished) this.end();
  }

  /**
   * Executes the next request, or continues a long command. Returns false if no request is complete, or if the request
   * must wait: for a departed client, a held key or the outbox. Errors: a `RedisError`.
   */
  #executeNext(): boolean {
    if (this.#steps !== undefined) {
      if (this.#pauseIfKeyHeld()) return false;
      this.#continueSteps(this.#steps);
      return true;
    }
    const { client } = this;
    const { replies, server } = this.#host;
    if (server.departed.size > 0 && this.#reader.usedBytes > MAX_BYTES_BESIDE_DEPARTED) {
      this.#yieldToOthers();
      return false;
    }
    if (!this.#isPostponed && !this.#reader.next()) {
      // The reader copies a very long request in portions. Let it continue in a later turn.
      if (this.#reader.isJoining) this.#yieldToOthers();
      return false;
    }
    this.#isPostponed = (client.hasFilledOutbox && this.#pauseIfOutboxFull()) || this.#pauseIfKeyHeld();
    if (this.#isPostponed) return false;
    const sizeBefore = replies.size;
    // CLIENT REPLY sets the mode: 'on', 'off', or 'skip', which suppresses only the next reply.
    const modeBefore = client.replyMode;
    if (modeBefore === 'skip') client.replyMode = 'on';
    server.commandCount++;
    // Undefined if the command is complete; otherwise its steps, or `Blocked`.
    const rest = execute(this.#context, this.#reader.request);
    if (this.#context.route?.mustRepeat === true) return this.#repeatLater(this.#context.route, modeBefore);
    const isSilent = isReplySuppressed(client, modeBefore);
    if (isSilent) replies.truncate(sizeBefore);
    if (rest !== undefined) {
      if (isSteps(rest)) {
        this.#steps = isSilent ? withoutReply(rest, replies) : rest;
        this.#areStepsSilent = isSilent;
        this.#stepsChangeData = changesData(commandOf(this.#reader.request).command);
        this.#turnShare.beginCommand();
      } else this.#block(rest, isSilent);
    }
    if (this.#loginPenaltyMs > 0) this.#delayReplies();
    this.#sendOwnMessages();
    this.#serveBlockedClients();
    return true;
  }

  /** Postpones a request that was not executed, because its partition is being handed over. */
  #repeatLater(route: Route, replyMode: Client['replyMode']): false {
    route.mustRepeat = false;
    this.client.replyMode = replyMode;
    this.#host.server.commandCount--;
    this.#isPostponed = true;
    this.#pauseForMs(HANDOVER_MS);
    return false;
  }

  /** Pauses a publisher while too many messages await delivery at other nodes. Returns whether it has paused. */
  #pauseIfOutboxFull(): boolean {
    this.client.hasFilledOutbox = this.#host.server.channels.outbox.isFull();
    if (this.client.hasFilledOutbox) this.#pauseForMs(FULL_OUTBOX_MS);
    return this.client.hasFilledOutbox;
  }

  /**
   * Pauses if the current request may write a key that another client has locked (a *hold*, as during RENAME). The
   * connection continues when the hold ends. Returns whether it has paused.
   */
  #pauseIfKeyHeld(): boolean {
    if (!mustWaitForHold(this.#context, this.#reader.request)) return false;
    this.#isPaused = true;
    this.#socket.pause();
    this.#afterHold(() => this.#unpause());
    return true;
  }

  /** Schedules `work` for when the other client releases its held keys. */
  #afterHold(work: () => void): void {
    const { heldKeys, service } = this.#host.server;
    heldKeys.waiters.set(this.client, () => service.turns.add(work));
  }

  /** Serves other clients that are blocked on a key which this client has just changed. */
  #serveBlockedClients(): void {
    const { waiting } = this.#context.keyspace;
    if (!waiting.isAnyReady) return;
    const { replies } = this.#host;
    // Empty the shared writer, because the woken clients write their replies into it.
    this.#output.sendSoon(replies.take());
    waiting.serve();
    // The other clients have set the shared writer to their own RESP version.
    replies.respVersion = this.client.respVersion;
  }

  /** Runs the steps of a long command until it ends, or the connection is paused. */
  #continueSteps(steps: Steps<void>): void {
    for (;;) {
      const { done, value } = steps.next();
      if (done === true) break;
      if (value === LATER) this.#yieldToOthers();
      else this.#pauseIfSliceUsed();
      if (!this.#isPaused) continue;
      // Check the budget now, because many other clients could grow before its next regular check. The replies of a
      // transaction that writes cause no such check, because its client could not request them again.
      if (this.client.commandBytes > 0 || this.client.isInReadingTransaction) this.#host.noteGrowth();
      return;
    }
    this.#steps = undefined;
    this.#stepsChangeData = false;
    if (this.#endsAfterSteps) this.end();
    this.#turnShare.endCommand();
    // If other clients have waited for keys that this command held, let them go first. Otherwise this client's next
    // command could hold the keys again, and starve them.
    if (this.client.hasWokenWaiters) this.#yieldToOthers();
    this.client.hasWokenWaiters = false;
    this.#sendOwnMessages();
    this.#serveBlockedClients();
  }

  /**
   * Executes no further requests until a blocked command has replied. Four events, numbered below, call `tryReply`. The
   * first call that replies also calls `unblock`, which cancels the other events.
   * @param isSilent whether CLIENT REPLY suppresses the reply
   */
  #block(command: Blocked, isSilent: boolean): void {
    const { server, replies } = this.#host;
    const { access, turns } = server.service;
    const { keyspace } = this.#context;
    let cancelRetry: (() => void) | undefined;
    /**
     * Retries the command, and sends its reply if it succeeds. Returns whether this call has ended the wait.
     * @param giveUp if given, the command is not retried; this callback writes a timeout or error reply instead
     */
    const tryReply = (giveUp?: () => void): boolean => {
      // An earlier event has already ended this wait, or the client could no longer receive an element.
      if (this.#blocked?.unblock !== unblock || this.#socket.destroyed) return false;
      // A copy that is being handed over must not pop. The client is redirected, unless the move is abandoned.
      if (giveUp === undefined && this.#isBeingRedirected) {
        cancelRetry?.();
        cancelRetry = access.timers.after(HANDOVER_MS, () => tryReplyAndResume());
        return false;
      }
      if (giveUp === undefined && mustWaitForHold(this.#context, this.#reader.request)) {
        this.#afterHold(() => tryReplyAndResume());
        return false;
      }
      replies.respVersion = this.client.respVersion;
      giveUp?.();
      // True: the reply is written. False: the command must wait further. Otherwise: the steps that write a long reply.
      const outcome = giveUp !== undefined || attempt(this.#context, command);
      if (outcome === false) return false;
      if (outcome !== true) this.#steps = isSilent ? withoutReply(outcome, replies) : outcome;
      const reply = replies.take();
      if (!isSilent) this.#output.send(reply);
      unblock();
      return true;
    };
    const tryReplyAndResume = (giveUp?: () => void): void => {
      if (!tryReply(giveUp)) return;
      this.#serveBlockedClients();
      this.#workIfReady();
    };
    const { timeoutMs, replyTimeout } = command;
    // 1. A change of one of its keys. This comes first, because it can throw.
    const stopWaiting = keyspace.waiting.add(command.wait, () => {
      // Other clients are being served now, so this client's next requests follow in a later turn.
      if (tryReply()) turns.add(() => this.#workIfReady());
    });
    // 2. The timeout.
    const cancelTimer =
      timeoutMs > 0 ? access.timers.after(timeoutMs, () => tryReplyAndResume(replyTimeout)) : undefined;
    // 3. An event of the command itself, such as an acknowledgement for WAIT.
    const unwatch = command.watch?.(() => turns.add(() => tryReplyAndResume()));
    const unblock = (): void => {
      this.#blocked = undefined;
      stopWaiting();
      cancelTimer?.();
      unwatch?.();
    };
    // 4. CLIENT UNBLOCK.
    const interrupt = (error?: string): void => {
      const giveUp = error === undefined ? replyTimeout : (): void => replies.error(error);
      turns.add(() => tryReplyAndResume(giveUp));
    };
    this.#blocked = { unblock, interrupt, bytes: waitBytes(command.wait) };
    if (this.#blocked.bytes > LARGE_WAIT_BYTES) this.#host.noteGrowth();
  }

  get #isBeingRedirected(): boolean {
    const { keyspace, server } = this.#context;
    return (
      keyspace !== server.keyspace && (!keyspace.service.isServing || this.client.id <= keyspace.lastRedirectedClient)
    );
  }

  #pauseIfSliceUsed(): void {
    if (this.#turnShare.renewIfUsedUp()) this.#yieldToOthers();
  }

  /** Pauses this connection until all other clients have been served. */
  #yieldToOthers(): void {
    if (this.#isPaused) return;
    this.#isPaused = true;
    this.#socket.pause();
    this.#host.server.service.turns.add(() => this.#unpause());
  }

  /** Pauses this connection for a fixed time. Calls `onEnd` just before the connection continues. */
  #pauseForMs(ms: number, onEnd?: () => void): void {
    this.#isPaused = true;
    this.#socket.pause();
    this.#host.server.service.timers.after(ms, () => {
      onEnd?.();
      this.#unpause();
    });
  }

  /** Holds back the replies after wrong credentials, to slow down the guessing of tokens. */
  #delayReplies(): void {
    const held = Buffer.from(this.#host.replies.take());
    this.#pauseForMs(this.#loginPenaltyMs, () => this.#output.send(held));
    this.#loginPenaltyMs = 0;
  }

  /**
   * Empties the shared writer into the socket. If the bytes leave at once, the writer can reuse their memory. If a long
   * reply stays buffered, `readPace` counts it, so that further long reads wait.
   */
  #sendReplies(): void {
    const { replies, server } = this.#host;
    const { size } = replies;
    if (size === 0) {
      this.#output.flush();
      return;
    }
    const isSent = this.#output.send(replies.take());
    if (isSent) replies.reuse(size);
    else if (size >= LONG_ANSWER_BYTES) server.connectionMemory.readPace.noteUnsentIn(this.#socket);
  }

  /**
   * Writes to the socket, and stops reading if too much output is buffered. Returns whether the memory of `bytes` can
   * be reused, because they were sent or dropped.
   */
  #write(bytes: Buffer): boolean {
    if (bytes.length === 0 || !this.isReachable) return true;
    const isSent = this.#direct.write(bytes);
    if (isSent) return true;
    if (!this.#isOutputFull && this.#host.server.connectionMemory.readPace.isFull(this.#socket.writableLength)) {
      this.#isOutputFull = true;
      this.#socket.pause();
    }
    return false;
  }

  /**
   * Frees everything that belongs to the connection. A command that must complete runs first; `#work` then calls this
   * again.
   */
  #cleanUp(): void {
    this.isEnding = true;
    const { departed } = this.#host.server;
    // The budget no longer counts this connection, so its replies must not stay in memory until its next turn.
    this.client.discardReplies?.();
    if (this.isWriting && !this.client.isInReadingTransaction) {
      departed.add(this.client);
      return this.#yieldToOthers();
    }
    departed.delete(this.client);
    this.#cancelDestroyTimer?.();
    this.#unfollowToken?.();
    this.#blocked?.unblock();
    this.#host.server.channels.remove(this.client);
    this.#host.server.monitors.remove(this.client);
    this.client.streamReaders.end();
    this.client.dropShares();
    // Abort an unfinished command. It cleans up in its `finally` blocks.
    this.#steps?.return(undefined);
    this.#steps = undefined;
    this.#stepsChangeData = false;
    // Drop the queued and buffered requests now. The budget no longer counts them, and the gradual cleanup of
    // subscriptions can keep this object from being garbage collected for a while.
    this.client.endTransaction();
    this.#reader = new RequestReader();
    this.#context.route?.close();
  }
}

/** Whether CLIENT REPLY suppresses the reply to the command that was just executed. */
function isReplySuppressed({ replyMode, lastCommand }: Client, modeBefore: Client['replyMode']): boolean {
  // The mode must be off before and after the command, because CLIENT REPLY ON has a reply.
  const isUnwanted = modeBefore === 'skip' || (modeBefore === 'off' && replyMode === 'off');
  // The confirmation of a subscription is a message, not a reply.
  return isUnwanted && !lastCommand.endsWith('subscribe');
}

/** Removes the reply of a long command, which its last step writes. */
function* withoutReply(steps: Steps<void>, replies: ReplyWriter): Steps<void> {
  let before = replies.size;
  for (const step of steps) {
    yield step;
    before = replies.size;
  }
  replies.truncate(before);
}
