/**
 * The first part of the doctor's examination: the members' settings, and the messages that a member
 * has logged (`--log`). It comes first because the settings name the data directories, endpoints
 * and certificates that the later parts need.
 */

import { basename, dirname } from 'node:path';
import { isErrno } from '../../../base/platform/errno.js';
import { goErrorText } from '../../../base/platform/files/file-error-text.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { realPathOf } from '../../../base/platform/files/ownership.js';
import { walDirectoryOf } from '../../../storage/offline/log-directory.js';
import type { MemberPlace } from '../../replay/examination/member-files.js';
import { fileOf } from '../settings.js';
import type { SettingsFacts } from '../start-facts.js';
import { type ExaminedLogs, examineLogs, type LogInputs } from './examine-logs.js';
import { Omissions } from './omissions.js';
import { kubeadmLogDirectories } from './pod-logs.js';
import { examineSettings, type PeerIdentity, peerIdentityOf } from './settings/examine-settings.js';
import {
  type SettingKnowledge,
  secretsOf,
  type WrittenSettings,
} from './settings/read-settings.js';

export interface StartInputs {
  /** The settings of each member, as its files have them. */
  readonly written: readonly WrittenSettings[];
  readonly knowledge: SettingKnowledge;
  readonly log: LogInputs;
  /** Whether to read the logs of kubeadm's static pod if no log is named. */
  readonly isKubeadm: boolean;
  /** The data directories that the user has named. */
  readonly places: readonly MemberPlace[];
}

export interface ExaminedStart extends ExaminedLogs {
  readonly settings: readonly SettingsFacts[];
  /** The named data directories, followed by those of the settings. */
  readonly places: readonly MemberPlace[];
  /**
   * The peer certificate of a member on this machine, which the doctor presents when it probes the
   * peer ports of members.
   */
  readonly peerIdentity: PeerIdentity | undefined;
  readonly omissions: Omissions;
}

/** Examines how members are started and what their log says, without asking any server. */
export async function examineStart(fs: Fs, inputs: StartInputs): Promise<ExaminedStart> {
  const { written, knowledge } = inputs;
  const omissions = new Omissions();
  const usesPodLogs = inputs.isKubeadm && inputs.log.paths.length === 0;
  const paths = usesPodLogs ? await kubeadmLogDirectories(fs, omissions) : inputs.log.paths;
  const logged =
    paths.length === 0
      ? {}
      : await examineLogs(
          { ...inputs.log, paths, areImplied: usesPodLogs },
          written.flatMap(secretsOf),
          omissions,
        );
  // With several members, it is not yet known which log belongs to which settings.
  const loggedVersion =
    written.length === 1 && logged.logs?.length === 1 ? logged.logs[0]?.version : undefined;
  const places = [...inputs.places];
  const settings: SettingsFacts[] = [];
  for (const each of written) {
    const facts = await examineSettings(each, { fs, knowledge, loggedVersion, omissions });
    settings.push({ ...facts, directory: await addDirectory(fs, places, facts, omissions) });
  }
  const local = settings.find(({ isOfThisMachine }) => isOfThisMachine);
  return {
    settings,
    ...logged,
    places,
    peerIdentity: local && (await peerIdentityOf(fs, local)),
    omissions,
  };
}

/**
 * Adds the data directory that a member's settings name to `places`, the directories to examine,
 * unless the user has named it already. Returns the path under which it is listed there, or
 * undefined if the directory is unknown or cannot be read.
 */
async function addDirectory(
  fs: Fs,
  places: MemberPlace[],
  settings: SettingsFacts,
  omissions: Omissions,
): Promise<string | undefined> {
  const [data, log] = [fileOf(settings, 'data-dir'), fileOf(settings, 'wal-dir')];
  if (data === undefined || data.fault === 'unmounted') return undefined;
  // A common mistake is --data-dir=/var/lib/etcd/member for /var/lib/etcd. Examine the parent too,
  // so that a rule can point to the data in it.
  if (basename(data.path) === 'member' && data.fault === undefined) {
    const parent = dirname(data.path);
    const isNew = (await positionOf(parent, places)) < 0;
    if (isNew && (await hasLog(fs, walDirectoryOf(parent)))) places.push({ dataDirectory: parent });
  }
  const at = await positionOf(data.path, places);
  if (at < 0 && !(await canExamine(fs, data.path, omissions))) return undefined;
  // If --wal-dir has no write-ahead log but the data directory has one, examine that log. A rule
  // then reports the wrong --wal-dir, and not a lost log.
  const isLogInData =
    log && !(await hasLog(fs, log.path)) && (await hasLog(fs, walDirectoryOf(data.path)));
  const { dataDirectory = data.path, walDirectory = isLogInData ? undefined : log?.path } =
    places[at] ?? {};
  places[at < 0 ? places.length : at] = { dataDirectory, walDirectory };
  return dataDirectory;
}

/** Returns the index of a directory in `places`, or -1. Symbolic links are resolved. */
async function positionOf(path: string, places: readonly MemberPlace[]): Promise<number> {
  const realPaths = await Promise.all(places.map(({ dataDirectory }) => realPathOf(dataDirectory)));
  return realPaths.indexOf(await realPathOf(path));
}

/** Whether a directory can be listed, or does not exist yet. Otherwise records why it cannot. */
async function canExamine(fs: Fs, path: string, omissions: Omissions): Promise<boolean> {
  try {
    await fs.readDirectory(path);
    return true;
  } catch (error) {
    if (isErrno(error, 'ENOENT')) return true;
    if (!isErrno(error, 'ENOTDIR', 'EACCES', 'EPERM')) throw error;
    omissions.add(goErrorText(error));
    return false;
  }
}

async function hasLog(fs: Fs, directory: string): Promise<boolean> {
  if ((await fs.stat(directory))?.isDirectory !== true) return false;
  return (await fs.readDirectory(directory)).some((name) => name.endsWith('.wal'));
}
