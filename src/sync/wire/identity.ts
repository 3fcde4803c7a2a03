/**
 * The identity of a process: a key pair. The process signs its row of the member table, and proves to each peer that it
 * owns the key. The node provides the implementation, because this layer contains no cryptography.
 */
export interface Identity {
  /** The public key, as printable text. */
  readonly key: string;
  sign(text: string): string;
  /** Whether the owner of a key has signed a text. False if the key or the signature is malformed. */
  verify(key: string, text: string, signature: string): boolean;
  /** A text that no other process can predict. */
  challenge(): string;
}

/**
 * The text that a process signs to prove its identity. Besides the peer's challenge, the text contains the peer's key,
 * so that no other node accepts the signature. It also states which side has dialled, so that an attacker cannot dial
 * two nodes and relay the proof of one to the other.
 * @param verifier the public key of the peer
 * @param hasDialled whether the signer has opened the connection
 */
export function proofText(challenge: string, verifier: string, hasDialled: boolean): string {
  return JSON.stringify(['link', challenge, verifier, hasDialled]);
}
