/**
 * The certificate authority of a cluster. It issues the certificates of nodes that have no certificate file. Its key is
 * derived from the secret of the cluster. Every node therefore has the same authority without any exchange, and a
 * client that trusts it can connect to all nodes, including nodes that are added later.
 *
 * To rotate the secret, an operator puts the new secret above the old one in the secret file. Nodes sign with the last
 * (old) secret until it is removed, because clients already trust its authority. A `ClusterSecret` holds all secrets of
 * the file, and identifies each by a public *fingerprint*.
 */
import { createECDH, createPrivateKey, type KeyObject } from 'node:crypto';
import type { ClusterSecret } from './secret.js';
import type { NameConstraints } from './x509.js';

const DAY_MS = 86_400_000;
/** A node's certificate stays the same within each period of this length. */
const PERIOD_MS = 360 * DAY_MS;
/** It stays valid so much longer. The whole is below the 398 days that some clients allow. */
const SPARE_DAYS = 30;
/** Certificates are valid from the day before, for clients whose clocks are behind. */
const BACKDATED_DAYS = 1;
const CURVE = 'prime256v1';

/** A certificate and its private key, both in PEM format. */
export interface Issued {
  readonly cert: string;
  readonly key: string;
}

/** Returns the self-signed root certificates that clients must trust, one per secret, as concatenated PEM. */
export async function authorityCertificates(secret: ClusterSecret, constraints?: NameConstraints): Promise<string> {
  // Imported lazily, because its ASN.1 library is slow to load.
  const { certify } = await import('./x509.js');
  return secret.fingerprints
    .map((fingerprint) => {
      const key = derivedKey(secret, 'authority', fingerprint);
      const subject = authorityName(fingerprint);
      const [from, until] = [new Date('2020-01-01'), new Date('2049-12-31')];
      return certify({ subject, issuer: subject, signedBy: key, key, from, until, constraints });
    })
    .join('');
}

/**
 * Issues a certificate for a node. A browser remembers an accepted warning for one certificate, so each start and each
 * thread must get the same. It therefore follows from the secret, the hosts and the period, and its key is in no file.
 * @param hosts the names and IP addresses of the node
 */
export async function issueCertificate(secret: ClusterSecret, hosts: readonly string[], now: number): Promise<Issued> {
  const { certify } = await import('./x509.js');
  const fingerprint = secret.fingerprints.at(-1) as string;
  const start = Math.floor(now / PERIOD_MS) * PERIOD_MS;
  const privateKey = derivedKey(secret, `node ${start} ${hosts.join()}`, fingerprint);
  const cert = certify({
    subject: 'Merganser node',
    issuer: authorityName(fingerprint),
    signedBy: derivedKey(secret, 'authority', fingerprint),
    key: privateKey,
    from: new Date(start - BACKDATED_DAYS * DAY_MS),
    until: new Date(start + PERIOD_MS + SPARE_DAYS * DAY_MS),
    hosts,
  });
  return { cert, key: privateKey.export({ type: 'pkcs8', format: 'pem' }) };
}

function authorityName(fingerprint: string): string {
  return `Merganser cluster ${fingerprint}`;
}

/** Derives a private key from a secret. */
function derivedKey(secret: ClusterSecret, use: string, fingerprint: string): KeyObject {
  const scalar = secret.derive(use, fingerprint);
  // A private key must be below the order of the curve. That order is above 2^255, so clearing the top bit suffices.
  scalar.writeUInt8(scalar.readUInt8(0) & 0x7f, 0);
  // ECDH serves only to compute the public key, which the JWK format requires along with the private key.
  const pair = createECDH(CURVE);
  pair.setPrivateKey(scalar);
  // The public key is the byte 4, followed by the coordinates x and y with 32 bytes each.
  const point = pair.getPublicKey();
  const encode = (bytes: Buffer): string => bytes.toString('base64url');
  const [d, x, y] = [encode(scalar), encode(point.subarray(1, 33)), encode(point.subarray(33))];
  return createPrivateKey({ format: 'jwk', key: { kty: 'EC', crv: 'P-256', d, x, y } });
}
