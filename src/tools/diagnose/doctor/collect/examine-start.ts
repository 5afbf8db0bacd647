import { basename, dirname } from 'node:path';
import { isErrno } from '../../../../base/platform/errno.js';
import { goErrorText } from '../../../../base/platform/files/file-error-text.js';
import type { Fs } from '../../../../base/platform/files/fs.js';
import { realPathOf } from '../../../../base/platform/files/ownership.js';
import { walDirectoryOf } from '../../../logs/log-directory.js';
import type { MemberPlace } from '../../../replay/examination/member-files.js';
import { fileOf } from '../settings.js';
import type { LogFacts, SettingsFacts } from '../start-facts.js';
import { Omissions } from './omissions.js';
import { type LogTail, logFacts } from './read-log.js';
import { examineSettings, type PeerIdentity, peerIdentityOf } from './settings/examine-settings.js';
import {
  type SettingKnowledge,
  secretsOf,
  type WrittenSettings,
} from './settings/read-settings.js';

export interface StartInputs {
  readonly written: readonly WrittenSettings[];
  readonly knowledge: SettingKnowledge;
  readonly log: { readonly source: string; readonly tail: LogTail } | undefined;
  /** The data directories that the user has named. */
  readonly places: readonly MemberPlace[];
}

export interface ExaminedStart {
  readonly settings: readonly SettingsFacts[];
  readonly log: LogFacts | undefined;
  /** The named data directories, followed by those of the settings. */
  readonly places: readonly MemberPlace[];
  readonly peerIdentity: PeerIdentity | undefined;
  readonly omissions: Omissions;
}

/** Examines how members are started and what their log says, without asking any server. */
export async function examineStart(fs: Fs, inputs: StartInputs): Promise<ExaminedStart> {
  const { written, knowledge } = inputs;
  const omissions = new Omissions();
  const log =
    inputs.log && logFacts(inputs.log.source, inputs.log.tail, written.flatMap(secretsOf));
  if (log?.omission !== undefined) omissions.add(log.omission);
  if (log?.isOfEtcd === false) {
    omissions.add(`${log.source === '-' ? 'the log' : log.source}: its end has no line of etcd`);
  }
  const loggedVersion = written.length === 1 ? log?.version : undefined;
  const places = [...inputs.places];
  const settings: SettingsFacts[] = [];
  for (const each of written) {
    const facts = await examineSettings(each, { fs, knowledge, loggedVersion, omissions });
    settings.push({ ...facts, directory: await addDirectory(fs, places, facts, omissions) });
  }
  const local = settings.find(({ isOfThisMachine }) => isOfThisMachine);
  return {
    settings,
    log,
    places,
    peerIdentity: local && (await peerIdentityOf(fs, local)),
    omissions,
  };
}

/** Adds a member's data directory to `places` unless it is there, and returns its path in them. */
async function addDirectory(
  fs: Fs,
  places: MemberPlace[],
  settings: SettingsFacts,
  omissions: Omissions,
): Promise<string | undefined> {
  const [data, log] = [fileOf(settings, 'data-dir'), fileOf(settings, 'wal-dir')];
  if (data === undefined || data.fault === 'unmounted') return undefined;
  // --data-dir may name the directory `member` in place of the one that holds it.
  const parent = dirname(data.path);
  if (basename(data.path) === 'member' && data.fault === undefined) {
    const known = await Promise.all(places.map((place) => realPathOf(place.dataDirectory)));
    const isNew = !known.includes(await realPathOf(parent));
    if (isNew && (await hasLog(fs, walDirectoryOf(parent)))) places.push({ dataDirectory: parent });
  }
  const real = await Promise.all(places.map(({ dataDirectory }) => realPathOf(dataDirectory)));
  const at = real.indexOf(await realPathOf(data.path));
  try {
    if (at < 0) await fs.readDirectory(data.path);
  } catch (error) {
    if (!isErrno(error, 'ENOENT', 'ENOTDIR', 'EACCES', 'EPERM')) throw error;
    if (!isErrno(error, 'ENOENT')) {
      omissions.add(goErrorText(error));
      return undefined;
    }
  }
  const isLogInData =
    log && !(await hasLog(fs, log.path)) && (await hasLog(fs, walDirectoryOf(data.path)));
  const { dataDirectory = data.path, walDirectory = isLogInData ? undefined : log?.path } =
    places[at] ?? {};
  places[at < 0 ? places.length : at] = { dataDirectory, walDirectory };
  return dataDirectory;
}

async function hasLog(fs: Fs, directory: string): Promise<boolean> {
  if ((await fs.stat(directory))?.isDirectory !== true) return false;
  return (await fs.readDirectory(directory)).some((name) => name.endsWith('.wal'));
}
