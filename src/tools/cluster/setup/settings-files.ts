import { basename, join } from 'node:path/posix';
import { shellWord } from '../../../base/shell-word.js';
import { toYaml } from '../../../base/yaml.js';
import { parseIp } from '../../../protocol/tls/x509/ip-address.js';
import { httpsUrl, type PlannedMember } from './planned-members.js';

/*
 * The text files that `cluster init` writes: the configuration file and the systemd unit of each
 * member, and the administrator's variables. They must work with etcd as well as with etcdkit.
 */

/** systemd creates directories below this one for a service. */
const STATE_ROOT = '/var/lib/';

/** Where things are on the members' machines. All paths are absolute. */
export interface Installation {
  /** Holds a directory for each member, with the files that `cluster init` wrote for it. */
  readonly configDir: string;
  /** Holds the data directory of each member. */
  readonly dataDir: string;
  readonly program: string;
  readonly user: string;
}

export function clientUrl({ host, clientPort }: PlannedMember): string {
  return httpsUrl(host, clientPort);
}

export function peerUrl({ host, peerPort }: PlannedMember): string {
  return httpsUrl(host, peerPort);
}

/** Returns a member's configuration file. It has only keys that etcd knows since 3.4. */
export function configurationFile(
  member: PlannedMember,
  members: readonly PlannedMember[],
  token: string,
  { configDir, dataDir }: Installation,
): string {
  const { name, host } = member;
  // etcd listens only on IP addresses and on `localhost`, so a member with a host name listens on
  // all addresses.
  const bound = parseIp(host) !== undefined || host === 'localhost' ? host : '0.0.0.0';
  const security = (pair: string, authority: string) => ({
    'cert-file': join(configDir, name, `${pair}.crt`),
    'key-file': join(configDir, name, `${pair}.key`),
    'trusted-ca-file': join(configDir, name, `${authority}.crt`),
    'client-cert-auth': true,
  });
  const settings = {
    name,
    'data-dir': join(dataDir, name),
    'listen-client-urls': httpsUrl(bound, member.clientPort),
    'advertise-client-urls': clientUrl(member),
    'listen-peer-urls': httpsUrl(bound, member.peerPort),
    'initial-advertise-peer-urls': peerUrl(member),
    'initial-cluster': members.map((each) => `${each.name}=${peerUrl(each)}`).join(','),
    'initial-cluster-token': token,
    'initial-cluster-state': 'new',
    'client-transport-security': security('server', 'ca'),
    'peer-transport-security': security('peer', 'peer-ca'),
  };
  return toYaml(settings, { keepOrder: true });
}

/** Returns the command that starts a member. */
function startCommand({ name }: PlannedMember, installation: Installation): string[] {
  const { program, configDir } = installation;
  const words = /^etcdkit(\.js)?$/.test(basename(program)) ? [program, 'serve'] : [program];
  return [...words, '--config-file', join(configDir, name, 'etcd.yaml')];
}

/** Whether the unit makes systemd create the data directory. */
export function isStateDirectory({ dataDir }: Installation): boolean {
  return `${dataDir}/`.startsWith(STATE_ROOT) && /^[\w./-]+$/.test(dataDir);
}

/** Returns a member's systemd unit. */
export function unitFile(member: PlannedMember, installation: Installation): string {
  const data = join(installation.dataDir, member.name);
  const state = [`StateDirectory=${data.slice(STATE_ROOT.length)}`, 'StateDirectoryMode=0700'];
  return [
    '[Unit]',
    `Description=etcd member ${member.name}`,
    'After=network-online.target',
    'Wants=network-online.target',
    `RequiresMountsFor=${unitWord(data)}`,
    '',
    '[Service]',
    'Type=notify',
    '# Without the package koffi, the program systemd-notify reports that the member is ready.',
    'NotifyAccess=all',
    `User=${installation.user}`,
    ...(isStateDirectory(installation) ? state : []),
    `ExecStart=${startCommand(member, installation).map(unitWord).join(' ')}`,
    '# A member is ready only when a majority of the members runs.',
    'TimeoutStartSec=infinity',
    'Restart=on-failure',
    'RestartSec=5',
    'LimitNOFILE=65536',
    'NoNewPrivileges=true',
    '',
    '[Install]',
    'WantedBy=multi-user.target',
    '',
  ].join('\n');
}

/**
 * Quotes a word for a systemd unit, if it needs that.
 * @param word has no quotation marks, backslashes, `$` or control characters
 */
function unitWord(word: string): string {
  return /^[\w./-]+$/.test(word) ? word : `"${word.replaceAll('%', '%%')}"`;
}

/** Returns the variables for `etcdctl`, to be read by a shell. */
export function environmentFile(members: readonly PlannedMember[], directory: string): string {
  const variables = {
    ETCDCTL_ENDPOINTS: members.map(clientUrl).join(','),
    ETCDCTL_CACERT: join(directory, 'ca.crt'),
    ETCDCTL_CERT: join(directory, 'admin.crt'),
    ETCDCTL_KEY: join(directory, 'admin.key'),
  };
  return Object.entries(variables)
    .map(([name, value]) => `export ${name}=${shellWord(value)}\n`)
    .join('');
}
