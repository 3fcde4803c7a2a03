/**
 * `merganser invite` and `merganser join`: bring a new machine into a cluster with one copied line. It contains the
 * address of a node and a code that works once (node/access/invitations.ts).
 */
import { DEFAULT_PORT } from '../base/address.js';
import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { styleText } from 'node:util';
import { MerganserError } from '../base/error.js';
import { InvitationCode } from '../node/access/invitations.js';
import { parseListen, urlHost } from '../node/runtime/config.js';
import { isLoopback } from '../node/runtime/reachability.js';
import { ask } from './confirm.js';
import { timeOf } from './duration.js';
import { askForRegion, finishSetUp, listenAddressFor, mayWrite, secretFileFor, writeNode } from './init.js';
import { acceptInvitation, DEFAULT_ADDRESS, portOf, post, urlOf } from './request.js';
import { DEFAULT_FILE } from './settings/settings-file.js';
import { type Flags, settingsIn } from './settings/settings.js';
import { type SettingTexts, writePrivately } from './settings/write-settings.js';
import { NoAnswer, timeoutMs } from './silence.js';
import { inUtf8 } from './files.js';

export interface InviteFlags {
  readonly at?: string;
  readonly expires?: string;
}

const DEFAULT_EXPIRY = '1h';

export async function invite({ at = DEFAULT_ADDRESS, expires = DEFAULT_EXPIRY }: InviteFlags): Promise<void> {
  const ttl = timeOf('--expires', expires);
  const { address, code } = await post<{ address: string; code: string }>(at, '/v1/admin/invitations', { ttl });
  if (isLoopback(urlOf(address).hostname))
    process.stderr.write(
      `only this machine can reach the node; start it with --listen 0.0.0.0:${portOf(urlOf(address))}\n`,
    );
  process.stdout.write(`merganser join ${address} ${code}\n`);
  process.stderr.write(styleText('gray', `Run this line on the new machine within ${expires}. It works once.\n`));
}

/**
 * Prepares a node in the working directory, as `merganser init` does, with the secret and the addresses of a cluster.
 * Starts it only with `--service`.
 * @param code the invitation code; if undefined, it is read from the terminal or standard input
 */
export async function join(address: string, code: string | undefined, flags: Flags): Promise<void> {
  // Hides the code from other users of this machine: the title replaces the arguments, which everyone can read.
  process.title = 'merganser join';
  const file = String(flags.config ?? DEFAULT_FILE);
  // Each setting is a list of texts, even if it has only one value.
  const settings = settingsIn(flags);
  const secretFile = await secretFileFor(file, settings);
  const invitation = new InvitationCode(code ?? (await readCode()));
  const addresses = await addressesToward(address, settings.listen?.[0]);
  // Prompts before existing files are replaced, unless `--yes` is set.
  if (!(await mayWrite([file, secretFile.path], flags.yes === true))) return;
  const region = settings.region ?? [await regionFromTerminal()];
  // Redeem the invitation only now, after all prompts and checks that can fail, because it works only once. The node's
  // response is encrypted, and `open` decrypts it.
  const {
    cluster,
    secrets,
    join: seeds,
    partitioning,
  } = invitation.open(await acceptInvitation(address, invitation.request));
  if (secrets.length > 0) await writePrivately(secretFile.path, `${secrets.join('\n')}\n`, secretFile);
  // A cluster without a secret runs with `--insecure`, and so must the new node.
  const access = secrets.length > 0 ? { 'secret-file': [secretFile.path] } : { insecure: ['true'] };
  const shared = partitioning && { partitions: [`${partitioning.count}`], copies: [`${partitioning.copies}`] };
  // `writeNode` writes the settings file, and prints its name together with these files.
  const writtenFiles = access['secret-file'];
  const secret = await writeNode(
    file,
    { ...addresses, ...access, ...shared, ...settings, region, cluster: [cluster], join: seeds },
    writtenFiles,
  );
  await finishSetUp(file, secret, flags, 'restart');
}

async function readCode(): Promise<string> {
  if (!process.stdin.isTTY) return (await text(inUtf8(process.stdin))).trim();
  const [code = ''] = await ask(['Invitation, which begins with mgi_: ']);
  return code;
}

/**
 * Asks for the region. Without a terminal, the command fails instead of using a default: `durable` counts regions, so
 * with a wrong region it would count too many copies of the data, or too few. Errors: BAD_ARGUMENT.
 */
async function regionFromTerminal(): Promise<string> {
  if (process.stdin.isTTY) return askForRegion();
  throw new MerganserError(
    'BAD_ARGUMENT',
    'name the region of this machine, such as its data centre: add --region NAME',
  );
}

/**
 * The settings `listen` and `advertise` of the new node. To find out at which IP address the cluster can reach this
 * machine, the function opens a connection to the cluster and takes its local address. Errors: CONNECT_FAILED.
 * @param configured the value of `--listen`
 */
export async function addressesToward(address: string, configured: string | undefined): Promise<SettingTexts> {
  const url = urlOf(address);
  const signal = AbortSignal.timeout(timeoutMs());
  // Strip the brackets of an IPv6 address.
  const socket = connect({ host: url.hostname.replaceAll(/[[\]]/g, ''), port: portOf(url) });
  try {
    await once(socket, 'connect', { signal });
  } catch (error) {
    socket.destroy();
    if (signal.aborted) throw new NoAnswer(address, timeoutMs());
    throw new MerganserError('CONNECT_FAILED', `${address} does not answer (${(error as Error).message})`);
  }
  // Reduce an IPv4-mapped IPv6 address to plain IPv4.
  const host = (socket.localAddress ?? '').replace(/^::ffff:/, '');
  socket.destroy();
  // A second node on the same machine gets the next port. For a URL without a port, count from the default port of
  // nodes, because the ports after 80 and 443 need privileges.
  const nextPort = (Number(url.port) || DEFAULT_PORT) + 1;
  if (isLoopback(host)) return { listen: [configured ?? urlHost({ host, port: nextPort })] };
  const listen = configured ?? listenAddressFor({ host, port: DEFAULT_PORT });
  return { listen: [listen], advertise: [urlHost({ host, port: parseListen(listen).port })] };
}
