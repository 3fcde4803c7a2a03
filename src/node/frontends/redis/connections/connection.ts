/**
 * The connection of one Redis client. It executes the requests in their order, usually as soon as they arrive, and
 * sends the replies to all requests that arrived together in one write. Pushed messages leave with these replies, or
 * together after the turn (output.ts).
 *
 * `#receive` buffers the bytes of the socket. `#work` then calls `#executeNext` in a loop, which parses one request and
 * executes it (execution.ts). A command writes its reply at once, or returns `Blocked` to wait for other clients.
 *
 * All connections write their replies into one shared buffer (`host.replies`). A connection must therefore empty the
 * buffer before another connection executes commands.
 *
 * The connection executes no requests (`#mustWait`) while it is
 *
 *   paused    the client has used up its time slice (runtime/turn-share.ts), and other clients are served first;
 *             or its request is not ready, or waits for room for a long reply or a published message
 *   full      the client does not read its replies. The node then stops reading from the client as well
 *   blocked   a command waits for other clients
 *   held      its next command belongs to another node, or it is relayed there (relay/placement.ts)
 *   ending    this node is closing the connection
 *
 * `#workIfReady` continues when a wait is over.
 *
 * A client may close without reading its replies, which then reset the socket. Redis would have executed all that it had
 * read, so a connection that has only yielded to others outlives its socket until it has done the same.
 *
 * A client that has not authenticated can send only short requests, and is disconnected after some seconds.
 */
import { COMMANDS_BEFORE_INLINING, inlineMoreCalls } from '../../../runtime/compiler.js';
import { performance } from '../../../runtime/real-time.js';
import { withoutIPv6Prefix } from '../../../access/recipient.js';
import { type Identity, isRenewal } from '../../../access/access-control.js';
import { accessTokenIn } from '../commands/connection.js';
import { NO_PERMISSIONS } from '../../../access/permissions.js';
import { noteCredentials, noteCredentialsEnd } from '../../../access/strangers.js';
import type { Socket } from 'node:net';
import { MerganserError } from '../../../../base/error.js';
import type { Steps } from '../../../../base/steps.js';
import { heapLimit } from '../../../memory/heap-limit.js';
import { TurnShare } from '../../../runtime/turn-share.js';
import { LONG_ANSWER_BYTES } from '../../../memory/read-pace.js';
import { answerWhileBusy } from './busy-replies.js';
import { Client, type ClientConnection, type ConnectionState } from './client.js';
import { type Blocked, changesData, type Context, type Route } from '../execution/command.js';
import { COMMANDS, findCommand } from '../execution/command-table.js';
import { DirectSocket } from '../../../runtime/private-apis/node/direct-socket.js';
import { attempt, commandOf, execute, executeNested, NOT_READY } from '../execution/execution.js';
import { endOfPause } from '../execution/paused-requests.js';
import { BATCH_BYTES, Output, type Outputs } from './output.js';
import { RedisError, textOfError } from '../resp/redis-error.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import { encodeRequest, RequestReader } from '../resp/request-reader.js';
import type { Server } from '../server/server.js';
import { waitBytes } from './waiting-clients.js';
import { RefusedLogin } from '../../../service/login.js';
import { type Movable, Placement } from '../relay/placement.js';
import type { Session } from '../relay/session.js';
import type { Request } from '../resp/request.js';
import { lookAhead } from '../execution/look-ahead.js';
import { HeldReplies } from './held-replies.js';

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
/** How long a client may take to authenticate. Otherwise clients without credentials could occupy all connections. */
const AUTHENTICATION_MS = 10_000;
/** How long a client may take to read its last replies and close its half of an ended connection. */
const ENDING_MS = 60_000;

/**
 * After this idle time, TCP keep-alive probes whether the client still exists. Otherwise a client whose machine has
 * failed would keep its connection, and its BLPOP would remove an element that is never received.
 */
const PROBE_AFTER_MS = 60_000;

/** A pipeline of scripts pauses after this time, so that the workers and producers of a queue overlap. */
const SCRIPTS_MS = 1;

/** The token of a client at a node that requires none. */
const NO_TOKEN = '';
/** A publisher polls at this interval while the outbox, which holds the messages for other nodes, is full. */
const FULL_OUTBOX_MS = 2;
/** A request is repeated at this interval while it is not ready, or its partition is being handed over. */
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
  /** Called once, when the socket is closed and no request is left to execute. */
  noteClosed(): void;
}

/** Exists while a command such as BLPOP waits for other clients. */
interface BlockedState {
  readonly repeatAs: Blocked['repeatAs'];
  readonly isSilent: boolean;
  /** Removes the command's timer and watchers, without a reply. */
  readonly unblock: () => void;
  /** Ends the command early: with this error, or else with the reply for a timeout. */
  readonly interrupt: (error?: string) => void;
  /** Memory for the keys of the command. */
  readonly bytes: number;
}

export class RedisConnection implements ClientConnection, Movable {
  readonly address: string;
  readonly localAddress: string;
  readonly client: Client;
  /** Undefined if all commands run at this node. */
  readonly placement: Placement | undefined;
  isEnding = false;
  readonly #host: ConnectionHost;
  readonly #socket: Socket;
  /** Reads and writes `#socket` without the overhead of Node.js streams. */
  readonly #direct: DirectSocket;
  readonly #output: Output;
  readonly #held: HeldReplies;
  #reader = new RequestReader();
  /** The number of next requests that `lookAhead` has dealt with. */
  #examinedRequests = 0;
  readonly #context: Context;
  /** Measures how much of its time slice this client has used. */
  readonly #turnShare: TurnShare;
  /** Set while a read waits in the queue for long replies (memory/read-pace.ts). */
  #replyTurn: Steps<void> | undefined;
  readonly #checkReplyMemory = (bytes: number): void => {
    // The budget for connections would end the connection of such a reply, without a reason for the client.
    if (bytes > heapLimit() / 4)
      throw new MerganserError(
        'OUT_OF_MEMORY',
        'the reply is too long for this node; read the key in parts, or give Node.js a larger heap',
      );
    this.#context.store.commands.moment.checkRoom(bytes);
  };
  #blocked: BlockedState | undefined;
  /** Whether the connection waits for a later turn, or for `#pauseForMs`. */
  #isPaused = false;
  /** Whether the pause is that of CLIENT PAUSE. The socket is read meanwhile, to notice if the client gives up. */
  #isHeldByOperator = false;
  /** Whether the pause only lets other clients go first. */
  #hasYielded = false;
  /** Whether `#reader.request` is parsed but had to wait. It must be executed before the next request is parsed. */
  #isPostponed = false;
  /** Whether the postponed request is a blocked command that waits for the next primary. */
  #wasBlocked = false;
  /** Backpressure: set when too many replies are unsent, and cleared when the socket has drained. */
  #isOutputFull = false;
  /** Whether the client has ended its half of the connection. The requests that it has sent are still executed. */
  #hasInputEnded = false;
  #isClosed = false;
  /** Whether requests are being executed now. */
  #isWorking = false;
  /** How long the next replies are held back, because the client has sent wrong credentials. */
  #loginPenaltyMs = 0;
  /** Pushed messages that a command of this client has caused. They are sent after the reply to that command. */
  readonly #ownMessages: Buffer[] = [];
  #ownMessageBytes = 0;
  #identity: Identity | undefined;
  /** Whether the access token in the postponed request has been verified. */
  #isTokenPrepared = false;
  /** Stops watching whether the client's access token is still valid. */
  #unfollowToken: (() => void) | undefined;
  /** Cancels the timer of `#destroyAfter`. */
  #cancelDestroyTimer: (() => void) | undefined;

  constructor(host: ConnectionHost, socket: Socket, id: number, session?: Session) {
    const { server, replies: reply } = host;
    this.#host = host;
    this.#turnShare = new TurnShare(server.service.turns);
    this.#socket = socket;
    this.#output = new Output(host.outputs, (bytes) => this.#write(bytes));
    this.address = `${withoutIPv6Prefix(String(socket.remoteAddress))}:${socket.remotePort}`;
    this.localAddress = `${withoutIPv6Prefix(String(socket.localAddress))}:${socket.localPort}`;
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
      findCommand,
      call: (request) => executeNested(this.#context, request),
    };
    this.#context.route = host.newRoute?.(this.#context);
    if (server.service.access.isOpen) this.authenticate(NO_TOKEN);
    else this.#destroyAfter(AUTHENTICATION_MS);
    this.client.isGuest = session !== undefined;
    this.client.port = session?.port ?? server.primaries.kindOf(socket.localPort);
    if (server.primaries.isRegional || this.client.isGuest || ['global', 'sentinel'].includes(this.client.port))
      this.placement = new Placement(this.#context, this, socket);
    this.#held = new HeldReplies(this.#context, {
      write: (bytes) => this.#writeNow(bytes),
      proceed: (wasFull) => {
        if (wasFull || this.isEnding) server.service.turns.add(() => this.#proceedAfterHold());
      },
      destroy: () => this.destroy(),
    });
    if (!this.client.isGuest) socket.setNoDelay(true).setKeepAlive(true, PROBE_AFTER_MS);
    this.#direct = new DirectSocket(socket, (bytes) => this.#receive(bytes));
    socket.on('drain', () => {
      this.#isOutputFull = false;
      this.#workIfReady();
    });
    socket.on('end', () => {
      this.#hasInputEnded = true;
      if (this.#isFinished()) this.end();
    });
    // The client of a broken tunnel reconnects, and its old requests must not overwrite its new ones.
    socket.on('broken', () => (this.isEnding = true));
    socket.on('close', () => server.service.internalErrors.run(() => this.#cleanUpIfDone()));
  }

  get isReachable(): boolean {
    return this.#socket.writable;
  }

  get isPaused(): boolean {
    return this.#isPaused || this.#held.isHolding;
  }

  get nextRequest(): Request | undefined {
    return this.#isPostponed || this.#blocked !== undefined ? this.#reader.request : undefined;
  }

  unblockToRepeat(): void {
    if (this.#blocked === undefined) return;
    const { unblock, repeatAs, isSilent } = this.#blocked;
    unblock();
    if (isSilent && this.client.replyMode === 'on') this.client.replyMode = 'skip';
    const input = this.#takeInput(repeatAs?.() ?? this.#reader.request.all());
    this.#reader.add(input);
    this.#isPostponed = this.#wasBlocked = this.#reader.next();
  }

  vacate(): Buffer {
    this.#output.flush();
    this.#dropCredentials();
    this.client.endTransaction();
    this.#host.server.tracking.stop(this.client);
    this.client.streamReaders.end();
    this.#replyTurn?.return();
    this.#replyTurn = undefined;
    return this.#takeInput(this.nextRequest?.all());
  }

  proceed(input?: Buffer): void {
    this.#wasBlocked = false;
    if (input !== undefined) this.#reader.add(input);
    this.#workIfReady();
  }

  /** Empties the reader, and returns its unread bytes after the request `first`. */
  #takeInput(first: readonly Buffer[] | undefined): Buffer {
    const unread = this.#reader.unread();
    this.#reader = new RequestReader();
    this.#isPostponed = this.#wasBlocked = false;
    return Buffer.concat(first === undefined ? unread : [encodeRequest(first), ...unread]);
  }

  get state(): ConnectionState {
    return {
      idleMs: this.#turnShare.idleMs ?? Date.now() - this.client.connectedAt,
      isBlocked: this.#blocked !== undefined,
      inputBytes: this.#reader.usedBytes,
      outputBytes: this.#unsentBytes(),
    };
  }

  /** Memory for requests and replies, in bytes. */
  usedBytes(): number {
    if (this.#isDone()) return 0;
    const blockedBytes = this.#blocked?.bytes ?? 0;
    return (
      this.#reader.heldBytes +
      this.client.usedBytes() +
      blockedBytes +
      (this.placement?.relay?.usedBytes ?? 0) +
      this.#unsentBytes()
    );
  }

  #unsentBytes(): number {
    return this.#socket.writableLength + this.#output.collectedBytes + this.#ownMessageBytes + this.#held.bytes;
  }

  /** Gives the client the permissions of a token. If the token is refused, throws and sets `#loginPenaltyMs`. */
  authenticate(token: string): void {
    const identity = this.#host.server.service.login.withToken(token, this.#socket.remoteAddress);
    if (identity instanceof RefusedLogin) {
      this.#loginPenaltyMs = identity.delayMs;
      throw identity.error;
    }
    // A client that logs in again with the same or a renewed token keeps its subscriptions and shares.
    const isRenewed = this.#identity !== undefined && isRenewal(this.#identity, identity);
    // A subscriber that means to renew its token would not notice the end of its subscriptions.
    const meansToRenew = this.client.respVersion === 2 || this.#identity?.name === identity.name;
    if (!isRenewed && meansToRenew && this.client.isSubscribed)
      throw new RedisError('ERR the new token has other permissions; connect again');
    if (isRenewed) this.#unfollowToken?.();
    else this.#dropCredentials();
    this.#identity = identity;
    this.client.permissions = identity.permissions;
    this.client.credential = identity.credential;
    this.client.token = token;
    if (!this.client.isAuthenticated) this.#markAuthenticated();
    // The callback runs when the token ceases to be valid.
    this.#unfollowToken = identity.follow('Redis client', (error) => {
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
    this.#unfollowToken = this.#identity = undefined;
    this.#host.server.channels.remove(this.client);
    this.#host.server.monitors.remove(this.client);
    const { watched } = this.client;
    for (const [key, watch] of watched) watched.set(key, { ...watch, hasChanged: () => true });
    this.client.dropShares();
    this.client.permissions = NO_PERMISSIONS;
    this.client.credential = '';
    this.client.token = undefined;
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
    const before = this.#unsentBytes();
    // The client's own command has caused the message, and its reply comes first.
    if (this.#isWorking) {
      this.#ownMessages.push(Buffer.from(message));
      this.#ownMessageBytes += message.length;
    } else this.#output.sendSoon(message);
    // One PUBLISH can push thousands of messages, one for each pattern, so the budget is checked as they add up.
    if (Math.floor(this.#unsentBytes() / CHECKED_BYTES) > Math.floor(before / CHECKED_BYTES)) this.#host.noteGrowth();
  }

  flush(): void {
    this.#output.flush();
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
    this.#host.outputs.flushGroup();
    const { isAuthenticated, replyMode } = this.client;
    const isIdle = !this.#isWorking && !this.#mustWait() && !this.#isPostponed;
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
    this.placement?.relay?.destroy();
    if (!this.#isWorking) this.#endSocket();
  }

  /** Ends the connection with an error that the client receives. */
  fail(error: MerganserError): void {
    if (!this.isEnding) this.push((reply) => reply.error(textOfError(error)));
    this.end();
  }

  /** Closes the connection and frees its memory. */
  destroy(): void {
    this.isEnding = true;
    this.#host.outputs.flushGroup();
    this.#socket.destroy();
  }

  /** Ends the sending half of the connection. The client reads its last replies, and then ends the other half. */
  #endSocket(): void {
    this.#output.flush();
    if (!this.#held.isHolding) this.#socket.end();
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
    this.#host.server.statistics.inputBytes += bytes.length;
    if (this.isEnding) return;
    if (this.placement?.relay !== undefined) return this.placement.relay.send(bytes);
    this.#reader.add(bytes);
    if (!this.client.isAuthenticated && this.#reader.usedBytes > MAX_UNAUTHENTICATED_BYTES) return this.destroy();
    if (this.#reader.usedBytes > LARGE_INPUT_BYTES) this.#host.noteGrowth();
    if (this.#socket.destroyed) return;
    if (!this.#mustWait()) this.#workUnlessTurnIsFull();
    // Most paused clients await their replies, so the system calls for pausing the socket are put off until here.
    else if ((this.#isPaused && !this.#isHeldByOperator) || this.#reader.usedBytes > LARGE_INPUT_BYTES)
      this.#socket.pause();
  }

  /**
   * Executes the requests now, or in a later turn of the event loop if other clients have used up this turn. Otherwise
   * many connections that each stay within their time slice would add up to a long turn.
   */
  #workUnlessTurnIsFull(): void {
    const { turns } = this.#host.server.service;
    if (!turns.isFull) return this.#work();
    this.#isPaused = this.#hasYielded = true;
    // `addArrived` queues the new request ahead of long work that has paused.
    turns.addArrived(() => this.#unpause());
  }

  /** Whether no request can be executed now. */
  #mustWait(): boolean {
    return this.#isPaused || this.#isStalled();
  }

  /** Whether the end of a pause would not let the connection continue. */
  #isStalled(): boolean {
    if (this.#held.isFull) return true;
    return this.#isOutputFull || this.isEnding || this.#blocked !== undefined || this.placement?.isHeld === true;
  }

  /**
   * Whether the client has ended its input, and nothing is left to execute. A blocked command counts as finished: its
   * client has left, so it must not pop an element. So does one that CLIENT PAUSE holds, as in Redis.
   */
  #isFinished(): boolean {
    const isBlocked = this.#blocked !== undefined || this.#wasBlocked || this.#isHeldByOperator;
    const mayHaveRequestsLeft =
      this.#isPaused || this.#isOutputFull || this.#held.isFull || this.placement?.isHeld === true;
    return this.#hasInputEnded && (isBlocked || !mayHaveRequestsLeft);
  }

  /** Whether the socket is closed, and the connection will execute no further requests. */
  #isDone(): boolean {
    if (!this.#socket.destroyed) return false;
    const isActive = this.#isWorking || this.#hasYielded;
    return !isActive || this.#isStalled() || !this.client.isAuthenticated;
  }

  #proceedAfterHold(): void {
    if (this.#socket.destroyed) return;
    if (this.isEnding) this.#endSocket();
    else this.#workIfReady();
  }

  #unpause(): void {
    this.#isPaused = this.#hasYielded = false;
    this.#workIfReady();
    this.#cleanUpIfDone();
  }

  /** Executes requests again after one reason to wait has ended, unless another reason remains. */
  #workIfReady(): void {
    if (!this.#mustWait()) this.#work();
    if (!this.#mustWait() || this.#readsWhileBlocked()) this.#socket.resume();
  }

  /** Whether a blocked connection reads its socket. Only then does it notice that its client has left. */
  #readsWhileBlocked(): boolean {
    return this.#blocked !== undefined && this.#reader.usedBytes <= LARGE_INPUT_BYTES;
  }

  /** Executes requests until no complete request is left, or the client has to wait. */
  #work(): void {
    const { replies, server } = this.#host;
    const { clock } = server;
    const began = clock.restart();
    server.primaries.checkSuspension(began);
    // Commands read these fields of objects that all connections share, so they are set anew for each batch.
    server.refusal = server.service.refusal;
    replies.respVersion = this.client.respVersion;
    replies.checkMemory = this.#checkReplyMemory;
    this.#isWorking = true;
    this.#turnShare.beginWork(began);
    this.#turnShare.beginBatch();
    try {
      while (!this.#mustWait() && this.#executeNext()) {
        const isBatchFull = replies.size >= BATCH_BYTES;
        if (isBatchFull) this.#sendReplies();
        if (isBatchFull || this.#turnShare.countQuickOperation()) clock.read();
        // A pipeline is not atomic, so it can pause after any command.
        if (!clock.isCurrent) continue;
        const hasRunScripts = clock.last - began >= SCRIPTS_MS && this.client.lastCommand.startsWith('eval');
        if (this.#turnShare.renewIfUsedUp(clock.last) || hasRunScripts) this.#yieldToOthers();
      }
    } catch (error) {
      // Errors of commands have become replies. This is a protocol error or a bug, so the connection ends.
      replies.error(
        error instanceof RedisError ? error.message : textOfError(server.service.internalErrors.report(error)),
      );
      this.isEnding = true;
    }
    const ended = performance.now();
    this.#turnShare.endWork(ended);
    this.#isWorking = false;
    if (this.#blocked === undefined) this.#context.route?.release();
    server.tracking.flush();
    // Messages can be left if an error has ended the loop.
    this.#sendOwnMessages();
    const mayGroup = !this.#mustWait() && !this.#held.isHolding;
    const isGrouped = mayGroup && this.#host.outputs.shouldGroup(this.client.id, replies.size, began, ended);
    if (isGrouped) this.#output.sendInGroup(replies.take());
    else this.#sendReplies();
    if (this.#socket.destroyed) this.#cleanUpIfDone();
    else if (this.isEnding) this.#endSocket();
    else if (this.#isFinished()) this.end();
  }

  /** Executes the next request. Returns false if none is complete, or if it must wait. Errors: a `RedisError`. */
  #executeNext(): boolean {
    const { client } = this;
    const { replies, server } = this.#host;
    if (!this.#isPostponed && !this.#reader.next()) {
      // The reader copies a very long request in portions. Let it continue in a later turn.
      if (this.#reader.isJoining) this.#yieldToOthers();
      return false;
    }
    this.#isPostponed = client.hasFilledOutbox && this.#pauseIfOutboxFull();
    if (this.#isPostponed) return false;
    if (this.placement?.admit(this.#reader.request) === false) {
      this.#isPostponed = this.placement.isHeld;
      return !this.#isPostponed;
    }
    this.#isPostponed = this.#obeyClientPause() || (!server.service.access.isOpen && this.#pauseForToken());
    if (this.#isPostponed) return false;
    // CLIENT REPLY sets the mode: 'on', 'off', or 'skip', which suppresses only the next reply.
    const modeBefore = client.replyMode;
    if (this.#replyTurn?.next().done === false) return this.#repeatLater(modeBefore);
    const isRepeated = this.#replyTurn !== undefined;
    this.#replyTurn = undefined;
    const sizeBefore = replies.size;
    if (modeBefore === 'skip') client.replyMode = 'on';
    if (--this.#examinedRequests < 0) this.#lookAhead();
    client.hasWritten = client.hasTriedWrite = false;
    const outcome = execute(this.#context, this.#reader.request, isRepeated);
    if (outcome === NOT_READY) return this.#repeatLater(modeBefore);
    this.#held.noteCommand(client.hasWritten, client.hasWritten || client.hasTriedWrite);
    const isSilent = isReplySuppressed(client, modeBefore);
    if (isSilent) replies.truncate(sizeBefore);
    if (replies.size - sizeBefore >= LONG_ANSWER_BYTES) {
      if (!isRepeated && this.#queueIfNoRoom()) {
        replies.truncate(sizeBefore);
        return this.#repeatLater(modeBefore);
      }
      if (client.hasWritten) this.#deliver();
    }
    if (++server.commandCount === COMMANDS_BEFORE_INLINING) inlineMoreCalls();
    client.hasCachingException &&= client.queue !== undefined || client.lastCommand.startsWith('client|');
    if (outcome !== undefined) this.#block(outcome, isSilent);
    if (this.#loginPenaltyMs > 0) this.#delayReplies();
    this.#sendOwnMessages();
    this.#serveBlockedClients();
    return true;
  }

  /** Returns whether CLIENT PAUSE holds back the next request. */
  #obeyClientPause(): boolean {
    const ended = endOfPause(this.#context, this.#reader.request);
    if (ended === undefined) return false;
    this.#isHeldByOperator = true;
    this.pauseUntil(ended, () => (this.#isHeldByOperator = false));
    this.#socket.resume();
    return true;
  }

  /** Pauses while the access token in the next request is verified. Returns whether it has paused. */
  #pauseForToken(): boolean {
    const { access } = this.#host.server.service;
    const preparing = this.#isTokenPrepared ? undefined : access.prepare(accessTokenIn(this.#reader.request));
    this.#isTokenPrepared = preparing !== undefined;
    if (preparing !== undefined) this.pauseUntil(preparing);
    return this.#isTokenPrepared;
  }

  pauseUntil(event: Promise<void>, onEnd?: () => void): void {
    this.#isPaused = true;
    this.#socket.pause();
    void event.then(() =>
      this.#host.server.service.internalErrors.run(() => {
        if (this.#socket.destroyed) return this.#cleanUp();
        onEnd?.();
        this.#unpause();
      }),
    );
  }

  #lookAhead(): void {
    const { route, store } = this.#context;
    // With partitions, the keys are in different stores.
    const isUseful = route === undefined && this.client.isAuthenticated;
    this.#examinedRequests = isUseful ? lookAhead(store.commands, this.#reader.request) : 0;
  }

  /** Backpressure: returns true if the request is a read that must wait until other long replies are sent. */
  #queueIfNoRoom(): boolean {
    const { readPace } = this.#host.server.connectionMemory;
    if (readPace.hasRoom) return false;
    const { command } = commandOf(this.#reader.request);
    // XREAD cannot be repeated, because it has advanced the client's position.
    if (command.effects === undefined || changesData(command) || command.keys?.streamsFrom !== undefined) return false;
    this.#replyTurn = readPace.waitForRoom();
    return true;
  }

  /** Postpones a request that has had no effect. */
  #repeatLater(replyMode: Client['replyMode']): false {
    this.client.replyMode = replyMode;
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

  /** Serves other clients that are blocked on a key which this client has just changed. */
  #serveBlockedClients(): void {
    const { waiting } = this.#context.keyspace;
    if (!waiting.isAnyReady) return;
    const { replies } = this.#host;
    // Empty the shared writer, because the woken clients write their replies into it.
    this.#output.sendSoon(replies.take());
    waiting.serve();
    this.#host.server.clock.read();
    // The other clients have set the shared writer to their own RESP version.
    replies.respVersion = this.client.respVersion;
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
      if (giveUp === undefined && this.placement?.allows(this.#reader.request) === false) {
        this.placement.hold();
        return false;
      }
      // A copy that is being handed over must not pop. The client is redirected, unless the move is abandoned.
      if (giveUp === undefined && this.#isBeingRedirected()) {
        cancelRetry?.();
        cancelRetry = access.timers.after(HANDOVER_MS, () => tryReplyAndResume());
        return false;
      }
      replies.respVersion = this.client.respVersion;
      giveUp?.();
      if (giveUp === undefined && !attempt(this.#context, command)) return false;
      this.#held.noteCommand(/* mayHaveWritten */ giveUp === undefined);
      const reply = replies.take();
      if (!isSilent) this.#output.send(reply);
      if (reply.length >= LONG_ANSWER_BYTES) this.#exemptUnsent();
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
    this.#blocked = { unblock, interrupt, isSilent, repeatAs: command.repeatAs, bytes: waitBytes(command.wait) };
    if (this.#blocked.bytes > LARGE_WAIT_BYTES) this.#host.noteGrowth();
  }

  #isBeingRedirected(): boolean {
    const { keyspace, server } = this.#context;
    return (
      keyspace !== server.keyspace && (!keyspace.service.isServing || this.client.id <= keyspace.lastRedirectedClient)
    );
  }

  /** Pauses this connection until all other clients have been served. */
  #yieldToOthers(): void {
    if (this.#isPaused) return;
    this.#isPaused = this.#hasYielded = true;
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

  /** Sends the long reply of a write. */
  #deliver(): void {
    this.#sendReplies();
    this.#host.server.clock.read();
    this.#exemptUnsent();
  }

  #exemptUnsent(): void {
    const socket = this.#socket;
    this.#host.server.connectionMemory.deliveries.add(socket, () =>
      socket.destroyed ? 0 : socket.writableLength + this.#held.bytes,
    );
  }

  /**
   * Writes to the socket, and stops reading if too much output is buffered. Returns whether the memory of `bytes` can
   * be reused, because they were sent or dropped.
   */
  #write(bytes: Buffer): boolean {
    return (this.#held.isHolding && this.isReachable && this.#held.tryToHold(bytes)) || this.#writeNow(bytes);
  }

  #writeNow(bytes: Buffer): boolean {
    if (bytes.length === 0 || !this.isReachable) return true;
    this.#host.server.statistics.outputBytes += bytes.length;
    const isSent = this.#direct.write(bytes);
    if (isSent) return true;
    // A socket whose write has failed never drains.
    if (!this.#socket.writable) return false;
    if (!this.#isOutputFull && this.#host.server.connectionMemory.readPace.isFull(this.#socket.writableLength)) {
      this.#isOutputFull = true;
      this.#socket.pause();
    }
    return false;
  }

  #cleanUpIfDone(): void {
    if (this.#isDone()) this.#cleanUp();
  }

  /** Frees everything that belongs to the connection. */
  #cleanUp(): void {
    if (this.#isClosed) return;
    this.#isClosed = this.isEnding = true;
    this.#host.noteClosed();
    this.#host.server.tracking.stop(this.client);
    this.#cancelDestroyTimer?.();
    this.#unfollowToken?.();
    this.#blocked?.unblock();
    this.placement?.relay?.destroy();
    this.#host.server.channels.remove(this.client);
    this.#host.server.monitors.remove(this.client);
    this.client.streamReaders.end();
    this.client.dropShares();
    this.#replyTurn?.return();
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
