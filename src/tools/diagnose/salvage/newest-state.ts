import { join } from 'node:path';
import type { Fs } from '../../../base/platform/files/fs.js';
import { ToolError } from '../../../base/tool-error.js';
import { LMDB_FILE_NAME } from '../../../storage/backend/lmdb.js';
import { SEGMENT_BYTES } from '../../../storage/wal/writer.js';
import type { LogOutline } from '../../logs/log-outline.js';
import type { LogReader } from '../../logs/log-reader.js';
import type { Progress } from '../../replay/examination/examine-database.js';
import type { Examination } from '../../replay/examination/examine-member.js';
import { isOfDatabase } from '../../replay/examination/finding.js';
import { endOf, lastSoundIndex } from '../../replay/examination/log-coverage.js';
import { type AppliedRange, applyLog } from './apply-log.js';
import { copyDamagedBase } from './damaged-base.js';
import { hasLmdbName } from './file-views.js';
import { Losses, rangeText } from './losses.js';
import { SalvagedState } from './salvaged-state.js';
import { type Bases, copyBase, type SoundBase } from './sound-bases.js';

export interface StateOptions {
  readonly fs: Fs;
  readonly examination: Examination;
  readonly log: LogReader | undefined;
  readonly bases: Bases;
  /** An empty directory for the databases. */
  readonly scratch: string;
  readonly signal: AbortSignal | undefined;
  readonly onProgress: Progress;
}

/** A database with the newest state that the remains of a member support. */
export interface NewestState {
  readonly path: string;
  readonly revision: number;
  readonly keys: number;
  /** What it was made from. */
  readonly used: readonly string[];
  readonly losses: Losses;
  /**
   * The last revision that was taken from a file without checksums and could not be compared with
   * the log; 0 if there is none.
   */
  readonly uncheckedRevision: number;
}

interface Draft {
  readonly directory: string;
  readonly used: string[];
  readonly losses: Losses;
  /** The last entry that it has. */
  index: number;
  revision: number;
  keys: number;
  isAuthEnabled: boolean;
  uncheckedRevision: number;
}

/**
 * Takes the best sound database as far as the log leads without a gap. Only if the member's damaged
 * database has more than that, its sound pages are used. Then the rest of the log is applied.
 * @throws ToolError if nothing is left
 */
export async function buildNewestState(options: StateOptions): Promise<NewestState> {
  const { fs, log, bases, examination } = options;
  let draft = await fromSoundBase(options, bases.sound);
  const hasBase = bases.sound !== undefined || log?.outline.beginsEmpty === true;
  const { damaged } = bases;
  let lacking: ReadonlyMap<number, number> = new Map();
  const damagedIndex = damaged?.position?.appliedIndex ?? Number.POSITIVE_INFINITY;
  if (damaged !== undefined && (!hasBase || damagedIndex > draft.index)) {
    const older = hasBase ? { fs, path: join(draft.directory, LMDB_FILE_NAME) } : undefined;
    const directory = await newDirectory(options, 'pages');
    const pages = await copyDamagedBase(fs, damaged, older, log, directory);
    if (pages.revision > draft.revision) {
      const used = [`the sound pages of ${damaged.path}`, ...draft.used];
      const uncheckedRevision = hasLmdbName(damaged.path) ? 0 : pages.revision;
      draft = { ...draft, ...pages, directory, used, uncheckedRevision };
      lacking = pages.lacking;
    }
  }
  const lacksBase = draft.used.length === 0 && !hasBase;
  if (lacksBase) {
    if ((log?.outline.lastIndex ?? 0) === 0) throw nothingLeft(options);
    const text = 'no database is left, so the keys that are older than the log are lost';
    draft.losses.add('revisions', text, 0);
    draft.index = (log?.outline.firstIndex ?? 1) - 1;
  }
  await advance(options, draft, { lacking });
  const lacksUsers = lacksBase || draft.losses.all.some(({ id }) => id === 'authentication');
  if (lacksUsers && !draft.isAuthEnabled) {
    draft.losses.add('authentication', 'authentication is off, even if it was on');
  }
  noteLaterWrites(examination, damaged?.position?.appliedIndex ?? 0, draft);
  return { ...draft, path: join(draft.directory, LMDB_FILE_NAME) };
}

async function newDirectory({ fs, scratch }: StateOptions, name: string): Promise<string> {
  const directory = join(scratch, name);
  await fs.makeDirectory(directory, { mode: 0o700 });
  return directory;
}

async function fromSoundBase(options: StateOptions, base: SoundBase | undefined): Promise<Draft> {
  const { fs, log, onProgress } = options;
  const directory = await newDirectory(options, 'sound');
  const empty = { index: 0, revision: 1, keys: 0, isAuthEnabled: false, uncheckedRevision: 0 };
  const draft: Draft = { directory, used: [], losses: new Losses(), ...empty };
  if (base !== undefined) {
    await copyBase(fs, base, directory, onProgress);
    const { verdict, comparison } = base.examined;
    const revision = verdict?.isSound === true ? verdict.checked.revision : 0;
    draft.index = base.index;
    draft.used.push(`${base.name}, up to entry ${base.index}`);
    if (comparison !== undefined) {
      const compared = comparison.firstRevision ?? revision + 1;
      draft.uncheckedRevision = compared > 2 ? compared - 1 : 0;
    }
    if (base.doubt !== undefined) draft.losses.add('unconfirmed-backup', base.doubt, 0);
  } else if (log?.outline.beginsEmpty !== true) return draft;
  // Without a damaged database to compare it with, the state goes to the log's end in one step.
  if (options.bases.damaged === undefined) return draft;
  const upTo = log === undefined ? draft.index : lastSoundIndex(log.outline, draft.index);
  await advance(options, draft, { upTo });
  return draft;
}

async function advance(
  { fs, log, examination, signal }: StateOptions,
  draft: Draft,
  limits: Parameters<typeof applyLog>[3],
): Promise<void> {
  const { losses } = draft;
  const state = await SalvagedState.open(fs, draft.directory);
  let applied: AppliedRange | undefined;
  try {
    const application = { log, losses, signal, isOnlyVoter: otherVoters(examination) === 0 };
    applied = await applyLog(state, application, draft.index, limits);
    const { revision, keys, isAuthEnabled } = state;
    Object.assign(draft, { revision, keys, isAuthEnabled });
  } finally {
    await state.close();
  }
  if (applied === undefined) return;
  draft.index = applied.to;
  draft.used.push(`${rangeText('entry', 'entries', applied.from, applied.to)} of the log`);
}

/** Returns the number of voters besides the member. If it is unknown, there may be one. */
function otherVoters({ members, self }: Examination): number {
  if (members.length === 0) return 1;
  return members.filter(({ id, isLearner }) => id !== self?.id && !isLearner).length;
}

/** Notes why writes after the last one that is left may have been acknowledged. */
function noteLaterWrites(examination: Examination, damagedIndex: number, draft: Draft): void {
  const { log, findings } = examination;
  const { losses, revision, index } = draft;
  const lose = (reason: string) =>
    losses.add(
      'later-writes',
      `writes after revision ${revision} may be lost: ${reason}`,
      revision,
    );
  const trace = findings.find(({ kind }) => kind === 'log-missing' || kind === 'log-end-lost');
  if (trace !== undefined) lose(trace.text);
  else if (!(log instanceof Error)) {
    const end = endOf(log.outline);
    if (isEndDamaged(log.outline)) lose('the end of the log is damaged');
    else if (isEndDoubtful(examination, log.outline))
      lose('the log ends within a record, and the database does not confirm that end');
    else if (isLastFileMissing(log.outline))
      lose('the last file of the log is full, and the next one is missing');
    else if (Math.max(index, damagedIndex) > end) lose(`the log ends at entry ${end}`);
    else if (index < end) lose(`the snapshot of entry ${end} has no usable database`);
  }
  if (otherVoters(examination) === 0) return;
  const text = `other members of the cluster may have writes after revision ${revision}`;
  losses.add('peers', text, revision);
}

/** Whether damage follows the last entry, so that it may have destroyed later ones. */
function isEndDamaged({ runs, damage }: LogOutline): boolean {
  const last = runs.at(-1);
  if (last === undefined) return damage.length > 0;
  const { name } = last.file;
  return (
    !last.isVerified ||
    damage.some(({ file, offset }) => file > name || (file === name && offset > last.offset))
  );
}

/**
 * A crash tears only a write that was not acknowledged. But a disk that has lost the database may
 * have lost more of the log, too.
 */
function isEndDoubtful({ findings, database }: Examination, outline: LogOutline): boolean {
  const isBehind = (database?.position?.appliedIndex ?? 0) < outline.lastIndex;
  // A file has its full length from the start, so no crash makes it end within a record.
  const { kind } = outline.torn ?? {};
  return kind !== undefined && (findings.some(isOfDatabase) || (kind === 'cut' && isBehind));
}

/** A server cuts the unused space off a full file just before it begins the next one. */
function isLastFileMissing({ segments }: LogOutline): boolean {
  const { bytes = 0, usedBytes } = segments.at(-1) ?? {};
  return bytes >= SEGMENT_BYTES && bytes === usedBytes;
}

function nothingLeft({ examination, bases }: StateOptions): ToolError {
  const reasons = [...examination.findings.map(({ text }) => text), ...bases.unused].slice(0, 2);
  const { dataDirectory } = examination.files;
  return new ToolError(
    'failed',
    `nothing can be salvaged from ${dataDirectory}: ${reasons.join('; ')}`,
    {
      hint: 'restore a backup with `etcdkit backup restore` or `etcdkit snapshot restore`',
    },
  );
}
