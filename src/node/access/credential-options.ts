/** The options of a node that concern its secret and its certificates. `NodeOptions` describes them. */
import type { JwtOptions } from './jwt-options.js';

export interface CredentialOptions extends JwtOptions {
  readonly secret?: string | readonly string[] | undefined;
  readonly secretFile?: string | undefined;
  readonly insecure?: boolean | undefined;
  readonly tls?: boolean | undefined;
  readonly tlsCert?: string | undefined;
  readonly tlsKey?: string | undefined;
  readonly tlsCa?: string | undefined;
  readonly advertise?: readonly string[] | undefined;
  readonly trustProxies?: readonly string[] | undefined;
  readonly allowHosts?: readonly string[] | undefined;
}
