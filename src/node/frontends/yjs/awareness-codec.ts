/**
 * Encodes and decodes the awareness updates of y-protocols (awareness.ts). An update is a count, followed by the id,
 * the clock (sequence number) and the JSON state of that many Yjs clients.
 */
import * as decoding from 'lib0/decoding';
import * as encoding from 'lib0/encoding';
import { MerganserError } from '../../../base/error.js';
import type { Steps } from '../../../base/steps.js';
import { toValue } from '../../../base/value.js';

/**
 * Limits of an update. An editor publishes one or two clients, but providers echo all clients of a doc.
 */
const MAX_UPDATE_BYTES = 4 << 20;
const MAX_UPDATE_CLIENTS = 10_000;
/** Clients of an update that are handled between two pauses. */
const CLIENTS_PER_STEP = 16;
/** Limit for the total length of the new states in an update. */
const MAX_NEW_LENGTH = 1 << 18;
/** The state of a removed client. */
export const REMOVED = 'null';

/** A numbered state of a Yjs client, as JSON. */
export interface ClientState {
  readonly clock: number;
  readonly json: string;
}

/**
 * Decodes clients with their states, and checks new states. Deeply nested ones are refused, because they would
 * overflow the stack of other nodes. Errors: BAD_VALUE, VALUE_TOO_LARGE, MALFORMED_MESSAGE, and those of the decoder.
 */
export function* decodeStatesInSteps(
  update: Uint8Array,
  known: ReadonlyMap<number, ClientState>,
): Steps<[client: number, state: ClientState][]> {
  const decoder = decoding.createDecoder(update);
  const count = decoding.readVarUint(decoder);
  if (count > MAX_UPDATE_CLIENTS || update.length > MAX_UPDATE_BYTES) throw tooLarge(`${count} clients`);
  const states: [number, ClientState][] = [];
  let newLength = 0;
  while (states.length < count) {
    if (isPauseAfter(states.length)) yield;
    const client = decoding.readVarUint(decoder);
    const clock = decoding.readVarUint(decoder);
    // Reject Infinity, which the decoder can return and which would make the encoder loop forever. There is no finite
    // cap, because a node can raise a clock past any cap, and well-behaved editors would echo that clock.
    if (!Number.isFinite(client) || !Number.isFinite(clock))
      throw new MerganserError('MALFORMED_MESSAGE', `the awareness of client ${client} has the clock ${clock}`);
    const json = decoding.readVarString(decoder);
    const isKnown = json === REMOVED || json === known.get(client)?.json;
    if (!isKnown) newLength += json.length;
    if (newLength > MAX_NEW_LENGTH) throw tooLarge(`new states of more than ${MAX_NEW_LENGTH} characters`);
    // `toValue` throws if the state is nested too deeply. Null in another spelling, as with spaces, is a removal too.
    const isOtherNull = !isKnown && toValue(JSON.parse(json)) === null;
    states.push([client, { clock, json: isOtherNull ? REMOVED : json }]);
  }
  return states;
}

export function isPauseAfter(clients: number): boolean {
  return clients > 0 && clients % CLIENTS_PER_STEP === 0;
}

export function encodeStates(states: readonly (readonly [client: number, state: ClientState])[]): Uint8Array {
  const encoder = encoding.createEncoder();
  encoding.writeVarUint(encoder, states.length);
  for (const [client, { clock, json }] of states) {
    encoding.writeVarUint(encoder, client);
    encoding.writeVarUint(encoder, clock);
    encoding.writeVarString(encoder, json);
  }
  return encoding.toUint8Array(encoder);
}

function tooLarge(content: string): MerganserError {
  return new MerganserError('VALUE_TOO_LARGE', `an awareness update has ${content}`);
}
