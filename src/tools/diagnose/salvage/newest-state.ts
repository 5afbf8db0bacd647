import { join } from 'node:path';
import { type KeyText, keyBytes, keyText } from '../../../base/bytes.js';
import { FROM_KEY } from '../../../base/key-range.js';
import { shownKey } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import type { Member } from '../../../member/membership/member.js';
import type { Row } from '../../../storage/backend/backend.js';
import { endOf, lastSoundIndex } from '../../logs/log-coverage.js';
import type { MergedLog } from '../../logs/merged-log.js';
import { indexOf, pairText, revisionOf } from '../../replay/examination/compare-members.js';
import type { OutcomeComparison } from '../../replay/examination/compare-with-outcomes.js';
import type { OpenMember } from '../../replay/examination/examine-member.js';
import { isBlank } from '../../replay/examination/judge-evidence.js';
import { loggedRequestOf } from '../../replay/outcomes/logged-request.js';
import { LogContents } from '../../replay/state/log-contents.js';
import type { Replay } from '../../replay/state/replay.js';
import {
  compactionOf,
  type DatabaseView,
  writeReplayed,
} from '../../replay/state/replayed-file.js';
import { compareDatabases } from '../../replay/state/row-comparison.js';
import { applyCutEntries, type CutEntries } from './broken-copies.js';
import { copyDamagedBase } from './damaged-base.js';
import { commitViews, hasLmdbName } from './file-views.js';
import { InexactReplay } from './inexact-replay.js';
import { endDoubtOf, meetsEveryMajority } from './log-end.js';
import { Losses, rangeText } from './losses.js';
import { NamedRevisions } from './named-revisions.js';
import type { BaseSearch, Bases, SoundBase } from './sound-bases.js';

/** Compacted rows are left to the first start if the entries add less than this share of rows. */
const MAX_GROWTH = 0.1;

export interface StateOptions extends BaseSearch {
  readonly log: MergedLog | undefined;
  /** The members of the cluster. */
  readonly cluster: readonly Member[];
  readonly bases: Bases;
  readonly cut: CutEntries | undefined;
  /** An empty directory for the databases. */
  readonly scratch: string;
  readonly signal: AbortSignal | undefined;
}

/** A state from which the log goes on. */
interface Start {
  /** Undefined for the state of a new cluster. */
  readonly base: DatabaseView | undefined;
  /** The last entry that it has. */
  readonly index: number;
  readonly term?: number | undefined;
  /** What it was made from, and what proves these parts right. */
  readonly used: readonly string[];
  readonly proved: readonly string[];
  readonly losses: Losses;
  /** The last revision from a file without checksums that nothing confirms; 0 if there is none. */
  readonly uncheckedRevision: number;
  /** Rows of `base` to replace, or to drop. */
  readonly corrections?: ReadonlyMap<KeyText, Buffer | undefined>;
  /** Tells what `base` lacks of its entries. */
  readonly comparison?: OutcomeComparison | undefined;
  /** The first entry whose client had seen other revisions than the log leads to. */
  readonly slippedAt?: number | undefined;
}

/** A database with the newest state that the remains of the members support. */
export interface NewestState extends Start {
  readonly base: DatabaseView;
  readonly revision: number;
  readonly keys: number;
  readonly isAuthEnabled: boolean;
  /** The first entry that names a revision that its key never had. */
  readonly oddEntry: number | undefined;
  /** The keys that depend on such conditions, sorted. */
  readonly uncheckedKeys: readonly Buffer[];
}

/**
 * Takes the best sound database as far as the log leads without a gap. Only if a damaged database
 * has more than that, its sound pages are used. Then the rest of the log is applied.
 * @throws ToolError if nothing is left
 */
export async function buildNewestState(options: StateOptions): Promise<NewestState> {
  const { log, bases, members } = options;
  const hasBase = bases.sound !== undefined || log?.outline.beginsEmpty === true;
  const sound = soundStart(bases.sound);
  let start = await damagedStart(options, hasBase ? sound : undefined);
  const lacksBase = start === undefined && !hasBase;
  if (lacksBase) {
    if (!log?.outline.lastIndex) throw nothingLeft(options);
    const text = 'no database is left, so the keys that are older than the log are lost';
    sound.losses.add('revisions', text, 0);
    start = { ...sound, index: log.outline.firstIndex - 1 };
  }
  const state = await advance(options, start ?? sound);
  const { losses } = state;
  if ((lacksBase || losses.has('authentication')) && !state.isAuthEnabled) {
    losses.add('authentication', 'authentication is off, even if it was on');
  }
  if (members.some(({ hasV2Keys }) => hasV2Keys) || (await LogContents.of(log)).hasV2Writes) {
    losses.add('v2-store', 'the keys of the v2 store are left out');
  }
  noteLaterWrites(options, state);
  if (state.oddEntry !== undefined && losses.hasLostChanges) {
    losses.add(
      'revisions',
      `entry ${state.oddEntry} leaves it open which revisions the loss affects`,
      0,
    );
  }
  const stored = options.backup?.extended?.revision ?? 0;
  if (stored > Math.min(state.revision, losses.exactRevision)) {
    const text = `the backup has all changes up to revision ${stored}; "etcdkit backup restore" gives that state`;
    losses.add('later-writes', text, state.revision);
  }
  return state;
}

function soundStart(sound: SoundBase | undefined): Start {
  const losses = new Losses();
  const empty = { base: undefined, index: 0, used: [], proved: [], losses, uncheckedRevision: 0 };
  if (sound === undefined) return empty;
  const { fs, name, examined, doubt, proof, placedBy: comparison, disputes = [] } = sound;
  const { path, agreement, position } = examined;
  if (doubt !== undefined) losses.add('unconfirmed-backup', doubt, 0);
  if (comparison !== undefined) {
    const text = `only the keys in ${name} tell where the log goes on, so its users and leases may be those of another moment`;
    losses.add('unconfirmed-backup', text, revisionOf(examined));
  }
  for (const dispute of disputes) {
    const { revision, part } = dispute;
    if (revision !== undefined) losses.add('revisions', pairText(dispute), revision - 1);
    else losses.add(part === 'leases' ? part : 'authentication', pairText(dispute));
    for (const key of dispute.keys) losses.uncertainKeys.add(key);
  }
  // Two other members outvote a row.
  const [one, other] = disputes;
  const corrections = new Map(
    [...(one?.rows ?? [])].filter(([key, row]) => other?.rows.get(key)?.equals(row)),
  );
  const uncheckedRevision = proof === undefined ? (agreement?.uncheckedRevision ?? 0) : 0;
  const later = uncheckedRevision > 0 ? ` after revision ${uncheckedRevision}` : '';
  const reason = agreement ? `its keys agree with the log${later}` : 'its checksums are right';
  const isProved = losses.all.length === 0 && uncheckedRevision < revisionOf(examined);
  const proved = isProved ? [`${name}: ${proof ?? reason}`] : [];
  const [index, term] = [indexOf(sound), position?.term];
  const used = [`${name}, up to entry ${index}`];
  return {
    base: { fs, path },
    index,
    term,
    used,
    proved,
    losses,
    uncheckedRevision,
    corrections,
    comparison,
  };
}

/** Returns undefined if no damaged database has more than the sound one and the log. */
async function damagedStart(
  options: StateOptions,
  sound: Start | undefined,
): Promise<Start | undefined> {
  const { fs, log, bases, scratch, cluster } = options;
  const [first, ...others] = bases.damaged;
  if (first === undefined) return undefined;
  // The log does not go on exactly from a backup that only its keys place in it.
  const goesOn = sound && log && sound.comparison === undefined;
  const reach = goesOn ? lastSoundIndex(log.outline, sound.index) : (sound?.index ?? 0);
  const isReached = (first.position?.appliedIndex ?? Number.POSITIVE_INFINITY) <= reach;
  // The clients of a lone member that has slipped were told what its database has.
  const mayHaveForked = first.agreement?.hasSlipped === true && cluster.length < 2;
  if (isReached && !mayHaveForked) return undefined;
  const older = sound && (await advance(options, sound, reach));
  const [view] = await commitViews(fs, first.path);
  const hasForked =
    mayHaveForked && older && (await compareDatabases(older.base, view, 0)).rows.size > 0;
  if (isReached && !hasForked) return undefined;
  const pages = await copyDamagedBase(
    fs,
    [first, ...others],
    older?.base,
    log,
    join(scratch, 'pages'),
  );
  if (pages.revision <= (older?.revision ?? 1) && !hasForked) return undefined;
  const { comparison } = pages;
  // Unless the log has a write to put in its place, a wrong row may just be older than it seems.
  const faults = comparison.lacking.size > 0 ? comparison.faults : [];
  const wrong = faults.flatMap(({ row }) => (row ? keyText(row.rowKey) : []));
  return {
    ...pages,
    base: pages,
    term: first.position?.term,
    used: [...pages.used, ...(older === undefined || hasForked ? [] : older.used)],
    proved: [],
    uncheckedRevision: hasLmdbName(first.path) ? 0 : comparison.uncheckedRevision,
    corrections: new Map(wrong.map((key) => [key, undefined])),
  };
}

/** @param upTo makes an intermediate state, which keeps the rows that its entries compact */
async function advance(options: StateOptions, start: Start, upTo?: number): Promise<NewestState> {
  const { fs, log, cut, scratch, onProgress } = options;
  const { corrections, comparison, slippedAt } = start;
  const losses = start.losses.copy();
  let bytes = 0;
  const edit = (rows: readonly Row[]): readonly Row[] => {
    for (const [, value] of rows) bytes += value.length;
    return rows;
  };
  const valueKeys = cut === undefined ? (await LogContents.of(log)).valueKeys : undefined;
  let file = { fs, path: join(scratch, `state-${upTo ?? 'last'}-${slippedAt ?? 0}`), onProgress };
  const { replay, named, index, baseBytes, compacted } = await writeReplayed(
    { ...file, base: start.base, valueKeys, corrections, edit },
    async (replay) => {
      const before = { baseBytes: bytes, compacted: replay.store.compactRevision };
      const inexact = new InexactReplay(replay, losses);
      if (log && comparison && losses.all.length > 0)
        await inexact.mend(log, comparison, start.index);
      const named = new NamedRevisions(replay.store);
      const index = await applyLog(options, { ...start, losses }, { replay, inexact, named }, upTo);
      if (log && cut && upTo === undefined) await applyCutEntries(cut, log, inexact, losses);
      if (upTo !== undefined) replay.markCompacted(before.compacted);
      return { ...before, replay, named, index };
    },
  );
  const { store, auth } = replay;
  // A database that has only wrong bytes confirms the revisions, and so do other members.
  const { agreement, position } = options.bases.damaged[0] ?? {};
  const isSteady = agreement?.hasSlipped === false && (position?.appliedIndex ?? 0) >= index;
  const isConfirmed = options.cluster.length > 1 || isSteady;
  const oddEntry = isConfirmed ? undefined : named.firstOdd?.index;
  if (oddEntry !== undefined && named.hasSlipped && upTo === undefined) {
    await fs.remove(file.path);
    return advance(options, { ...start, slippedAt: oddEntry });
  }
  if (
    upTo === undefined &&
    store.compactRevision > compacted &&
    bytes > baseBytes * (1 + MAX_GROWTH)
  ) {
    const base = file;
    file = { ...file, path: `${base.path}-compacted` };
    await writeReplayed(
      { ...file, base, valueKeys: new Set(), edit: compactionOf(replay) },
      async () => {},
    );
    await fs.remove(base.path);
  }
  for (const [key, { revision }] of comparison ? replay.orphans : []) {
    if (replay.modRevisionOf(key) !== revision) continue;
    losses.add(
      'leases',
      `the key ${shownKey(keyBytes(key))} has lost its lease, and never expires`,
    );
  }
  const entries = sourcesOf(options, start.index + 1, index);
  const isProved = entries.length > 0 && !losses.hasLostChanges;
  const range = rangeText('entry', 'entries', start.index + 1, index);
  return {
    ...start,
    base: file,
    losses,
    oddEntry,
    uncheckedKeys: isConfirmed ? [] : [...named.keys].sort().map(keyBytes),
    index,
    used: [...start.used, ...entries],
    proved: [
      ...start.proved,
      ...(isProved ? [`${range}: the checksums are right, and none is missing`] : []),
    ],
    revision: store.currentRevision,
    // A restore that bumps the revision leaves a row without a key.
    keys: store.reader.count('\0', FROM_KEY, store.currentRevision),
    isAuthEnabled: auth.enabled,
  };
}

/** Applies the entries after a start, goes on behind missing ones, and returns the last index. */
async function applyLog(
  { log, members, cluster, signal }: StateOptions,
  { losses, index: after, term = 0, slippedAt }: Start,
  { replay, inexact, named }: { replay: Replay; inexact: InexactReplay; named: NamedRevisions },
  to = log?.outline.lastIndex ?? 0,
): Promise<number> {
  const lose = (text: string) => losses.add('entries', text, replay.store.currentRevision);
  const commitsAll = meetsEveryMajority(
    members.length > 1 ? members.filter(hasItsEnd) : members,
    cluster,
  );
  let last = after;
  await log?.entries(
    (entry) => {
      signal?.throwIfAborted();
      const { index, status } = entry;
      // A later leader has replaced an entry whose term is below that of the database.
      if (entry.term < term) return undefined;
      const logged = loggedRequestOf(entry);
      if (index > last + 1) lose(gapText(last + 1, index - 1));
      last = index;
      if (
        !losses.hasLostChanges &&
        (status === 'doubtful' || (status === 'pending' && !commitsAll))
      ) {
        lose(`entries from ${index} on were applied, although they may not have been committed`);
      }
      if (!losses.hasLostChanges && (losses.has('leases') || losses.has('authentication'))) {
        lose(`entries from ${index} on were applied without the right users or leases`);
      }
      if (index === slippedAt) {
        const text = `from entry ${index} on, clients name revisions that the log does not lead to, so the member had skipped or repeated entries`;
        losses.add('entries', text, 0);
      }
      if (!losses.hasLostChanges) named.take(index, logged);
      if (logged.kind === 'unreadable') lose(gapText(index, index));
      else if (losses.hasLostChanges) inexact.apply(entry, logged);
      else if (!replay.apply(entry, logged)) {
        // Nearly all releases of 3.4 accept it.
        const isAccepted = replay.version.startsWith('3.4.');
        lose(
          `entry ${index} is a transaction that only some patch releases of etcd permit; it is ${isAccepted ? 'applied' : 'left out'}`,
        );
        inexact.apply(entry, logged, isAccepted ? 'root' : undefined);
      }
      return replay.backpressure();
    },
    { from: after + 1, to },
  );
  if (to > last) lose(gapText(last + 1, to));
  return last;
}

function hasItsEnd(member: OpenMember): boolean {
  return endDoubtOf(member) === undefined && !isBlank(member);
}

function gapText(from: number, to: number): string {
  return `${rangeText('entry', 'entries', from, to)} of the log cannot be read, and no database has the changes`;
}

/** Says from which logs some entries come. */
function sourcesOf({ log, members }: StateOptions, from: number, to: number): string[] {
  const parts =
    log?.parts.filter((part) => Math.max(from, part.firstIndex) <= Math.min(to, part.lastIndex)) ??
    [];
  let first: number | undefined;
  return parts.flatMap((part, at) => {
    if (parts[at - 1]?.log !== part.log) first = Math.max(from, part.firstIndex);
    if (parts[at + 1]?.log === part.log) return [];
    const range = rangeText('entry', 'entries', first ?? from, Math.min(to, part.lastIndex));
    return `${range} of the log${members.length > 1 ? ` in ${part.log.files.directory}` : ''}`;
  });
}

/** Notes why writes after the last one that is left may have been acknowledged. */
function noteLaterWrites(
  { members, cluster, log, bases }: StateOptions,
  { losses, revision, index }: NewestState,
): void {
  const lose = (reason: string) =>
    losses.add(
      'later-writes',
      `writes after revision ${revision} may be lost: ${reason}`,
      revision,
    );
  // A member that was emptied has forgotten what it had acknowledged.
  const given = members.length > 1 ? members.filter((each) => !isBlank(each)) : members;
  if (!meetsEveryMajority(given.filter(hasItsEnd), cluster)) {
    for (const member of members) {
      const doubt = endDoubtOf(member);
      if (doubt) lose(members.length > 1 ? `in ${member.files.dataDirectory}, ${doubt}` : doubt);
    }
  }
  if (log !== undefined && !losses.has('later-writes')) {
    const end = endOf(log.outline);
    const stored = bases.damaged.map((examined) => indexOf({ examined }));
    if (Math.max(index, log.outline.hardState.commit, ...stored) > end)
      lose(`the log ends at entry ${end}`);
    else if (index < end) lose(`the snapshot of entry ${end} has no usable database`);
  }
  if (meetsEveryMajority(given, cluster)) return;
  losses.add(
    'peers',
    `other members of the cluster may have writes after revision ${revision}`,
    revision,
  );
}

function nothingLeft({ members, bases }: StateOptions): ToolError {
  const findings = members.flatMap((member) => member.findings.map(({ text }) => text));
  const reasons = [...findings, ...bases.unused].slice(0, 2).join('; ');
  const from = members.map(({ files }) => files.dataDirectory).join(', ');
  const hint = 'restore a backup with `etcdkit backup restore` or `etcdkit snapshot restore`';
  return new ToolError('failed', `nothing can be salvaged from ${from}: ${reasons}`, { hint });
}
