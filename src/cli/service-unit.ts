/**
 * The systemd unit of a node. It restarts the node after a failure and a reboot, and permits the process only what a
 * node needs: the network, and writing to its own folders.
 *
 * The owner of merganser.toml chooses some of the texts, and may have fewer rights than systemd. All texts are
 * therefore escaped, so that none can add a line to the unit.
 */
import { dirname } from 'node:path';
import { MerganserError } from '../base/error.js';

export interface ServiceUnit {
  /** The absolute path of merganser.toml. */
  readonly file: string;
  readonly user: string;
  /** The command that starts merganser: Node.js and the program. */
  readonly command: readonly string[];
  /** The other files that the node reads: its secret and its certificates. */
  readonly files: readonly string[];
  /** The folders in which the node writes: that of its data, and backing stores. */
  readonly folders: readonly string[];
  readonly ports: readonly number[];
  /** How long the node may take to hand over its data. */
  readonly stopMs: number;
}

/** Lower ports need the capability CAP_NET_BIND_SERVICE. */
const FIRST_UNPRIVILEGED_PORT = 1024;
/** Time for closing connections, in addition to `stopMs`. */
const CLOSING_SECONDS = 30;

/** The content of the unit file. Errors: BAD_CONFIG if a text cannot be part of a unit. */
export function unitText({ file, user, command, files, folders, ports, stopMs }: ServiceUnit): string {
  const capabilities = ports.some((port) => port > 0 && port < FIRST_UNPRIVILEGED_PORT) ? 'CAP_NET_BIND_SERVICE' : '';
  // A private /tmp would hide these files from the node.
  const usesTmp = [file, ...files, ...folders, ...command].some((path) => /^(?:\/var)?\/tmp\//.test(path));
  return `[Unit]
Description=Merganser node of ${escape(file)}
Wants=network-online.target
After=network-online.target

[Service]
Type=exec
User=${escape(user)}
WorkingDirectory=${escape(dirname(file))}
ExecStart=${commandLine([...command, 'start', '--config', file])}
# "systemctl restart" returns when the node serves, when its process has ended, or after this time.
ExecStartPost=-${commandLine([...command, 'ready', '--config', file, '--timeout', '15m', '--quiet'])}
# "systemctl reload" reads the secret and the certificates again.
ExecReload=kill -HUP $MAINPID
Restart=on-failure
RestartSec=1
TimeoutStartSec=infinity
TimeoutStopSec=${Math.ceil(stopMs / 1000) + CLOSING_SECONDS}
LimitNOFILE=1048576
# A core file would contain the secret of the cluster.
LimitCORE=0

ReadWritePaths=${folders.map(quote).join(' ')}
ProtectSystem=strict
ProtectHome=read-only
PrivateTmp=${usesTmp ? 'no' : 'yes'}
PrivateDevices=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectProc=invisible
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX AF_NETLINK
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
LockPersonality=yes
RemoveIPC=yes
NoNewPrivileges=yes
CapabilityBoundingSet=${capabilities}
AmbientCapabilities=${capabilities}
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallErrorNumber=EPERM
UMask=0077

[Install]
WantedBy=multi-user.target
`;
}

/** The merganser.toml of a unit; undefined if `unitText` has not written the unit. */
export function settingsFileOf(unit: string): string | undefined {
  return /^Description=Merganser node of (.+)$/m.exec(unit)?.[1]?.replaceAll('%%', '%');
}

/**
 * Escapes `%`, which begins a variable of systemd. Errors: BAD_CONFIG for a line break, and for a backslash at the end,
 * which would join the next line.
 */
function escape(text: string): string {
  if (/\p{Cc}|\\$/u.test(text))
    throw new MerganserError(
      'BAD_CONFIG',
      `a service cannot use the path ${JSON.stringify(text)}: it contains a control character such as a line break, or ends with a backslash; choose another name`,
    );
  return text.replaceAll('%', '%%');
}

function quote(path: string): string {
  return `"${escape(path).replaceAll(/["\\]/g, String.raw`\$&`)}"`;
}

/** Quotes the words of a command. Doubles `$`, which begins a variable there; `$$` in a replacement is one `$`. */
function commandLine(words: readonly string[]): string {
  return words.map((word) => quote(word).replaceAll('$', '$$$$')).join(' ');
}
