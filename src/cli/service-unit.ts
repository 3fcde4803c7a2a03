/**
 * Generates the systemd unit of a node. The unit restarts the node after a failure or reboot, and restricts the process
 * to network access and to writing its own folders.
 *
 * Some paths in the unit come from merganser.toml, which an unprivileged user may own. All values are therefore
 * escaped, so that this user cannot inject a line into the unit.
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
  /** The folders that the node writes to: its data folder, and backing stores on the local disk. */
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
  // Turn `PrivateTmp` off if any path is in /tmp or /var/tmp, because it would hide that path from the node.
  const usesTmp = [file, ...files, ...folders, ...command].some((path) => /^(?:\/var)?\/tmp\//.test(path));
  return `[Unit]
Description=Merganser node of ${escape(file)}
Wants=network-online.target
After=network-online.target
# By default, systemd gives up after five quick failures, as when the address of a VPN comes late.
StartLimitIntervalSec=0
# Without its volume, the node would fail, or start empty in the folder beneath it.
RequiresMountsFor=${[file, ...files, ...folders].map(quote).join(' ')}

[Service]
Type=exec
User=${escape(user)}
WorkingDirectory=${escape(dirname(file))}
ExecStart=${commandLine([...command, 'start', '--config', file])}
# "systemctl restart" returns when the node serves, when its process has ended, or after this time.
ExecStartPost=-${commandLine([...command, 'ready', '--config', file, '--timeout', '6h', '--quiet'])}
# "systemctl reload" reads the secret and the certificates again.
ExecReload=kill -HUP $MAINPID
Restart=on-failure
RestartSec=1
TimeoutStartSec=infinity
TimeoutStopSec=${Math.ceil(stopMs / 1000) + CLOSING_SECONDS}
LimitNOFILE=1048576
# A core file would contain the secret of the cluster.
LimitCORE=0
# Large transfers go there if no data folder has room. /tmp is often in memory.
Environment=TMPDIR=/var/tmp

ReadWritePaths=${folders.map(quote).join(' ')}
${usesTmp ? 'ReadWritePaths=-/var/tmp\n' : ''}ProtectSystem=strict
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

/** Extracts the path of merganser.toml from a unit's text; undefined if `unitText` did not generate the unit. */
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

/**
 * Quotes the words of a command line. systemd expands `$` in commands, so each `$` is doubled. (In the replacement of
 * `replaceAll`, `$$$$` produces `$$`.)
 */
function commandLine(words: readonly string[]): string {
  return words.map((word) => quote(word).replaceAll('$', '$$$$')).join(' ');
}
