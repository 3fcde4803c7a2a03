import * as encoding from 'lib0/encoding';
import * as Y from 'yjs';

/**
 * Returns an update with 7 bytes per insertion that Yjs must compare with almost all others. No editor writes such updates: each insertion
 * claims a position between the start of the text and a later character.
 */
export function tangledUpdate(insertions: number, client = 1): Uint8Array {
  const encoder = new Y.UpdateEncoderV1();
  const { restEncoder } = encoder;
  encoding.writeVarUint(restEncoder, 2);
  encoding.writeVarUint(restEncoder, insertions);
  encoder.writeClient(client + 1);
  encoding.writeVarUint(restEncoder, 0);
  for (let i = 1; i <= insertions; i++) {
    encoder.writeInfo(4 | 64);
    encoder.writeRightID(Y.createID(client, i));
    encoder.writeString('a');
  }
  encoding.writeVarUint(restEncoder, 1);
  encoder.writeClient(client);
  encoding.writeVarUint(restEncoder, 0);
  encoder.writeInfo(4);
  encoder.writeParentInfo(true);
  encoder.writeString('body');
  encoder.writeString('x'.repeat(insertions + 1));
  encoding.writeVarUint(restEncoder, 0);
  return encoder.toUint8Array();
}
