/**
 * Turns the settings that `read-settings.ts` has read into facts. It checks on this machine what
 * etcd would meet at its start: whether the files exist, whether the member's user may use them,
 * whether keys fit their certificates, and what the host names resolve to.
 */

import { basename, dirname, join, resolve } from 'node:path';
import { errorMessage } from '../../../../base/errors.js';
import { isErrno } from '../../../../base/platform/errno.js';
import {
  type Account,
  accountOf,
  obstacleTo,
} from '../../../../base/platform/files/account-rights.js';
import type { Fs } from '../../../../base/platform/files/fs.js';
import { ownershipOf } from '../../../../base/platform/files/ownership.js';
import { hostAddresses } from '../../../../base/platform/network/host-addresses.js';
import { nodeClock } from '../../../../base/platform/time/node-clock.js';
import type { Secret } from '../../../../base/secret.js';
import { OWN_DATABASE } from '../../../../member/database-choice/choose-database.js';
import { chainFacts } from '../../../../protocol/tls/certificate-chain.js';
import { loadKeyPair, parseCertificates } from '../../../../protocol/tls/key-pair.js';
import { snapDirectoryOf } from '../../../../storage/offline/log-directory.js';
import { volumeAt } from '../../../pods/volumes.js';
import {
  fileOf,
  initialCluster,
  LISTEN_SETTINGS,
  settingOf,
  textOf,
  urlsOf,
} from '../../settings.js';
import type { NamedFile, SettingsFacts } from '../../start-facts.js';
import { urlParts } from '../../urls.js';
import { containerAccess } from './container-access.js';
import { type Launch, MAX_FILE_BYTES, readSmallFile, readText } from './launch.js';
import { CONFIGURATION_KEY } from './launches.js';
import {
  checkSettings,
  isOnOtherNode,
  isUnderstoodWhole,
  pathOf,
  type SettingKnowledge,
  type WrittenSettings,
} from './read-settings.js';

const LOOKUP_MILLIS = 2000;
/** The most host names that are looked up. No real cluster has this many hosts. */
const MAX_HOSTS = 32;

const DIRECTORIES = ['data-dir', 'wal-dir'];
const FILES = [
  ...['', 'peer-'].flatMap((side) =>
    ['cert', 'key', 'client-cert', 'client-key', 'trusted-ca'].map((name) => `${side}${name}-file`),
  ),
  'client-crl-file',
  'peer-crl-file',
];

interface SettingsOptions {
  readonly fs: Fs;
  readonly knowledge: SettingKnowledge;
  /** The release of etcd that the member's log names. */
  readonly loggedVersion: string | undefined;
  /** Receives what could not be examined. */
  readonly omissions: { add(text: string): void };
}

/** Checks a member's settings, and examines the files and hosts that they name. */
export async function examineSettings(
  written: WrittenSettings,
  { fs, knowledge, loggedVersion, omissions }: SettingsOptions,
): Promise<SettingsFacts> {
  const { file, home, launch } = written;
  const { form, image, volumes, platform, gaps = [], misreadings, publishedPorts } = launch;
  const program = await programOf(fs, written);
  const version = program === 'etcd' ? (versionInTag(image?.name) ?? loggedVersion) : undefined;
  const checked = checkSettings(written, version ?? program, knowledge);
  const hosts = await hostsOf(checked);
  // If `data-dir` is not set, pass a path with a variable in it. `pathOf` returns undefined for
  // such a path, so the directory counts as unknown.
  const dataDirectory = pathOf(launch, textOf(checked, 'data-dir') ?? '$UNKNOWN');
  const account = await accountFor(fs, launch, dataDirectory);
  const files = await examineFiles(checked, launch, account, { fs, omissions });
  // The user may have copied the settings from another machine. They are taken to be this machine's
  // if they advertise one of its addresses, or if any of the files that they name is here.
  const isAdvertisedHere = urlsOf(checked, 'initial-advertise-peer-urls').some(
    (url) => hosts[urlParts(url)?.host ?? '']?.isLocal,
  );
  const isHere =
    (isAdvertisedHere && !launch.hasOwnNetwork) ||
    (!isOnOtherNode(launch) && files.some(({ fault }) => !isAbsent(fault)));
  if (!isHere && volumes === undefined && checked.settings.length > 0) {
    omissions.add(`the files and ports that ${file} names: they are not on this machine`);
  }
  const located = isHere ? await locatedFiles(fs, launch, checked, files) : [];
  const access = await containerAccess(launch, checked, files);
  const name = textOf(checked, 'name') ?? 'the member';
  for (const gap of gaps) omissions.add(`in the settings of ${name}: ${gap}`);
  if (launch.request) omissions.add(`what only Compose knows of ${name}; ${launch.request}`);
  if ((isHere || volumes) && !located.some(({ setting }) => setting === 'data-dir')) {
    omissions.add(
      `the data directory in ${file}: it was not found on this machine; give it, or a copy, as an argument`,
    );
  }
  return {
    ...{ file, form, home, program, version, image, account, volumes, ...checked },
    ...{ platform, gaps, misreadings, publishedPorts },
    unchecked: [...(checked.unchecked ?? []), ...access.unchecked],
    closedPaths: access.closedPaths,
    unusedConfiguration: await unusedConfigurationOf(fs, written),
    isOfThisMachine: isHere && !launch.hasOwnNetwork,
    copies: platform?.kind === 'static-pod' ? await copiesOf(fs, file) : [],
    hosts,
    files: await withKeysChecked(fs, located),
  };
}

/** A configuration file alone does not say which server reads it, but its data directory does. */
async function programOf(
  fs: Fs,
  { launch, configuration }: WrittenSettings,
): Promise<Launch['program']> {
  const directory = pathOf(
    launch,
    textOf({ settings: configuration?.keys ?? [] }, 'data-dir') ?? '',
  );
  if (launch.form !== 'configuration' || directory === undefined) return launch.program;
  try {
    return (await fs.stat(join(snapDirectoryOf(directory), OWN_DATABASE))) ? 'etcdkit' : 'etcd';
  } catch (error) {
    // These are reported when the directory itself is examined.
    if (isErrno(error, 'EACCES', 'EPERM', 'ENOTDIR')) return launch.program;
    throw error;
  }
}

/** etcd has no default path for its configuration file, so to mount one is not enough. */
async function unusedConfigurationOf(
  fs: Fs,
  { launch, configuration }: WrittenSettings,
): Promise<string | undefined> {
  if (configuration !== undefined || !isUnderstoodWhole(launch) || isOnOtherNode(launch))
    return undefined;
  for (const { hostPath, mountPath } of launch.volumes ?? []) {
    if (hostPath === undefined || !/\.(ya?ml|json|conf)$/.test(mountPath)) continue;
    try {
      const { size = 0, isDirectory } = (await fs.stat(hostPath)) ?? {};
      if (size === 0 || size > MAX_FILE_BYTES || isDirectory) continue;
      if (CONFIGURATION_KEY.test((await readText(fs, hostPath)) ?? '')) return mountPath;
    } catch (error) {
      // The member does not use this file, so the examination lacks nothing without it.
      if (!isErrno(error, 'EACCES', 'EPERM', 'ENOTDIR')) throw error;
    }
  }
  return undefined;
}

function isAbsent(fault: NamedFile['fault']): boolean {
  return fault === 'missing' || fault === 'unmounted';
}

/**
 * Leaves out the files that the member may really have somewhere else. The rules take an empty data
 * directory for lost data, and advise replacing the member.
 */
async function locatedFiles(
  fs: Fs,
  launch: Launch,
  settings: Pick<SettingsFacts, 'settings'>,
  files: readonly NamedFile[],
): Promise<readonly NamedFile[]> {
  const certain = files.filter(({ fault }) => isUnderstoodWhole(launch) || fault === undefined);
  if (await isDataLocated(fs, launch, settings, certain)) return certain;
  return certain.filter(({ setting }) => !DIRECTORIES.includes(setting));
}

async function isDataLocated(
  fs: Fs,
  launch: Launch,
  settings: Pick<SettingsFacts, 'settings'>,
  files: readonly NamedFile[],
): Promise<boolean> {
  const [data, wal] = DIRECTORIES.map((name) => files.find(({ setting }) => setting === name));
  const walSetting = settingOf(settings, 'wal-dir');
  // Without its WAL, an intact data directory would look damaged.
  if (data === undefined || (walSetting && walSetting.value !== '' && !wal)) return false;
  if (!isUnderstoodWhole(launch)) {
    // A script can replace a variable, but neither a flag of its own call nor a volume.
    const isFixed = launch.volumes || settingOf(settings, 'data-dir')?.spelling.startsWith('-');
    return Boolean(isFixed) && (await mayExist(fs, wal?.path ?? join(data.path, 'member', 'wal')));
  }
  if (data.fault !== 'missing') return true;
  if (launch.form === 'container') {
    // Docker creates the source of a volume, so without it the container has not run from here.
    const source = volumeAt(launch.volumes ?? [], textOf(settings, 'data-dir') ?? '')?.hostPath;
    return source !== undefined && (await mayExist(fs, source));
  }
  if (launch.platform !== undefined) return true;
  // Variables or a configuration file alone may be a container's, with a path such as /etcd-data.
  const parent = dirname(data.path);
  return dirname(parent) !== parent && (await mayExist(fs, parent));
}

/** A missing permission is reported when the directory itself is examined. */
async function mayExist(fs: Fs, path: string): Promise<boolean> {
  try {
    return (await fs.stat(path)) !== undefined;
  } catch (error) {
    if (isErrno(error, 'EACCES', 'EPERM')) return true;
    throw error;
  }
}

/** Returns `3.5.21` for `registry.k8s.io/etcd:3.5.21-0`, also with a digest after the tag. */
function versionInTag(image = ''): string | undefined {
  return /:v?(3\.\d+(?:\.\d+)?)[^/]*$/.exec(image.replace(/@.*/, ''))?.[1];
}

/** Examines each file and directory that the settings name, as far as the doctor may read it. */
async function examineFiles(
  settings: Pick<SettingsFacts, 'settings'>,
  launch: Launch,
  account: Account | undefined,
  { fs, omissions }: Pick<SettingsOptions, 'fs' | 'omissions'>,
): Promise<NamedFile[]> {
  const files: NamedFile[] = [];
  for (const setting of [...DIRECTORIES, ...FILES]) {
    const value = textOf(settings, setting);
    if (!value) continue;
    try {
      const found = await examineFile(fs, launch, setting, value, account);
      if (found !== undefined) files.push(found);
    } catch (error) {
      if (!isErrno(error, 'EACCES', 'EPERM')) throw error;
      omissions.add(`${value}: permission denied; run the doctor as root`);
    }
  }
  return files;
}

/**
 * Returns the backup copies beside a manifest, such as etcd.yaml.bak. The kubelet reads every file
 * in its directory whose name does not begin with a dot, so it may run the copy in place of the
 * manifest.
 */
async function copiesOf(fs: Fs, manifest: string): Promise<readonly string[]> {
  const directory = dirname(resolve(manifest));
  if (basename(directory) !== 'manifests') return [];
  const names = (await fs.readDirectory(directory)).filter((name) => {
    return (
      name !== basename(manifest) && /^etcd\W.*(bak|backup|old|orig|save|copy|\d|~)/.test(name)
    );
  });
  return names.map((name) => join(directory, name));
}

/** Looks up the addresses of the hosts in the settings' URLs. */
async function hostsOf(settings: Pick<SettingsFacts, 'settings'>): Promise<SettingsFacts['hosts']> {
  const urls = [
    ...[...LISTEN_SETTINGS, 'initial-advertise-peer-urls', 'advertise-client-urls'].flatMap(
      (name) => urlsOf(settings, name),
    ),
    ...initialCluster(settings).map(({ url }) => url),
  ];
  const hosts = [...new Set(urls.flatMap((url) => urlParts(url)?.host || []))].slice(0, MAX_HOSTS);
  const found = hosts.map(async (host) => [host, await hostAddresses(host, LOOKUP_MILLIS)]);
  return Object.fromEntries(await Promise.all(found));
}

/**
 * Returns the user that the member runs as; undefined for root or an unknown user. A pod's manifest
 * and a systemd unit name that user. A configuration file or a file of variables does not, so the
 * member is assumed to run as the owner of its data directory.
 */
async function accountFor(
  fs: Fs,
  { form, user, groups = [] }: Launch,
  dataDirectory: string | undefined,
): Promise<Account | undefined> {
  if (form === 'manifest') {
    return Number(user) > 0 ? { uid: Number(user), gids: groups.map(Number) } : undefined;
  }
  if (form === 'unit' || form === 'container')
    return user === undefined ? undefined : accountOf(user, groups);
  // An error is reported when the directory itself is examined.
  const stat = dataDirectory && (await fs.stat(dataDirectory).catch(() => undefined));
  if (!dataDirectory || !stat) return undefined;
  const [uid = '0', gid = ''] = (await ownershipOf(dataDirectory, [])).user.split(':');
  return uid === '0' ? undefined : accountOf(uid, [gid]);
}

/**
 * Checks whether the member could use the file or directory that one setting names. Returns
 * undefined if it is not known where that is on this machine.
 */
async function examineFile(
  fs: Fs,
  launch: Launch,
  setting: string,
  value: string,
  account: Account | undefined,
): Promise<NamedFile | undefined> {
  const { volumes = [] } = launch;
  const volume = volumeAt(volumes, value);
  // Outside of Kubernetes, an image often has files and volumes of its own.
  if (launch.form === 'manifest' && volumes.length > 0 && volume === undefined)
    return { setting, path: value, fault: 'unmounted' };
  const path = pathOf(launch, value);
  if (path === undefined) return undefined;
  const isDirectory = DIRECTORIES.includes(setting);
  const exists = (await fs.stat(path)) !== undefined;
  // The kubelet creates the missing `hostPath` of a volume itself, whoever the member's user is.
  const isMadeByKubelet = !exists && volume?.hostPath === path;
  if (account !== undefined && !isMadeByKubelet && !(isDirectory && launch.preparesDirectories)) {
    const access = isDirectory ? 'write' : 'read';
    for (const needed of neededPaths(path, isDirectory, exists)) {
      // A container does not pass through the machine's directories above its volume, so their
      // permissions do not matter.
      const top = volume?.hostPath ?? (launch.form === 'manifest' ? needed : undefined);
      const obstacle = await obstacleTo(needed, account, access, top);
      if (obstacle !== undefined) return { setting, path, fault: 'denied', obstacle };
    }
  }
  if (!exists) return { setting, path, fault: 'missing' };
  if (isDirectory) return { setting, path };
  return { setting, path, ...(await contentOf(fs, setting, path)) };
}

/** Returns the paths to which the member needs access in order to use `path`. */
function neededPaths(path: string, isDirectory: boolean, exists: boolean): readonly string[] {
  if (!isDirectory) return [path];
  // etcd creates a missing directory, for which it must write to the parent.
  return exists ? [path, `${path}/member`] : [dirname(path)];
}

/**
 * Reads the certificates in a file. Of a key or a revocation list, only checks that it is readable.
 */
async function contentOf(fs: Fs, setting: string, path: string): Promise<Partial<NamedFile>> {
  try {
    const bytes = (await readSmallFile(fs, path)) ?? Buffer.alloc(0);
    if (/(key|crl)-file$/.test(setting)) return {};
    const [first, ...others] = parseCertificates(bytes);
    if (first === undefined) return { fault: 'invalid', reason: 'it contains no certificate' };
    const now = nodeClock.wallMillis();
    if (!setting.endsWith('ca-file')) return { certificates: [chainFacts(first, now, others)] };
    return { certificates: [first, ...others].map((each) => chainFacts(each, now)) };
  } catch (error) {
    if (isErrno(error, 'EACCES', 'EPERM')) throw error;
    return { fault: 'invalid', reason: errorMessage(error) };
  }
}

/** Marks the keys that do not belong to their certificates. */
async function withKeysChecked(fs: Fs, files: readonly NamedFile[]): Promise<NamedFile[]> {
  const checked = files.map(async (key): Promise<NamedFile> => {
    const wanted = key.setting.replace(/key-file$/, 'cert-file');
    const certificate = files.find(({ setting }) => setting === wanted);
    if (certificate === undefined || certificate === key || key.fault || certificate.fault)
      return key;
    try {
      await keyPairIn(fs, certificate, key);
      return key;
    } catch (error) {
      return { ...key, fault: 'invalid', reason: errorMessage(error) };
    }
  });
  return Promise.all(checked);
}

async function keyPairIn(fs: Fs, certificate: NamedFile, key: NamedFile) {
  const read = async ({ path }: NamedFile) => (await readSmallFile(fs, path)) ?? Buffer.alloc(0);
  return loadKeyPair(await read(certificate), await read(key));
}

/** How a member presents itself to the other members, and whom it trusts. */
export interface PeerIdentity {
  /** The file of the member's settings. */
  readonly file: string;
  readonly cert?: string;
  readonly secretKey?: Secret;
  readonly ca?: Buffer | undefined;
}

/** Reads a member's certificates for peer connections, as far as they are usable. */
export async function peerIdentityOf(fs: Fs, settings: SettingsFacts): Promise<PeerIdentity> {
  const usable = (name: string) => {
    const file = fileOf(settings, name);
    return file?.fault === undefined ? file : undefined;
  };
  const side = textOf(settings, 'peer-client-cert-file') ? 'peer-client' : 'peer';
  const [certificate, key] = [usable(`${side}-cert-file`), usable(`${side}-key-file`)];
  const pair = certificate && key && (await keyPairIn(fs, certificate, key));
  const authorities = usable('peer-trusted-ca-file');
  return {
    file: settings.file,
    ...(pair && { cert: pair.certificate, secretKey: pair.key }),
    ca: authorities && (await readSmallFile(fs, authorities.path)),
  };
}
