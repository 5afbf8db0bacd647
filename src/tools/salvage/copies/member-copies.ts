import { basename, join } from 'node:path';
import { FOREIGN_DATABASE, OWN_DATABASE } from '../../../member/bootstrap/take-over.js';
import { IMPORTED_DATABASE } from '../../../member/database-choice/choose-database.js';
import { DAMAGED_DATABASE } from '../../../member/repair/damaged-file.js';
import type { DatabaseView } from '../../../storage/offline/database.js';
import { endOf, lastSoundIndex } from '../../../storage/offline/log-coverage.js';
import { revisionOf } from '../../replay/examination/compare-members.js';
import {
  type ExaminedDatabase,
  examineDatabase,
  glanceAtDatabase,
  isOfOtherCluster,
  uncheckedRevisionOf,
  withAgreement,
} from '../../replay/examination/examine-database.js';
import { atLeastAt, type OpenMember } from '../../replay/examination/examine-member.js';
import { whyEndMayBeLost } from '../../replay/examination/log-end.js';
import { receivedIndexOf } from '../../replay/examination/member-files.js';
import type { Remains } from '../context/remains.js';
import { complementOf } from '../context/revision-ranges.js';
import { type Copy, indexOf, positionOf, type RowSource, wholeCopy } from './copy.js';
import { damagedCopy } from './damaged-copy.js';
import { commitViews } from './file-views.js';
import { freePagesOf } from './free-pages.js';
import { hasMixedPages } from './mixed-pages.js';

/*
 * The first step of a salvage (see `salvaged-state.ts`): finds every state of the cluster that the
 * members' database files still hold. A sound file gives one copy. A damaged file, or one that was
 * copied while its member ran, may give parts of several commits, and rows from its free pages.
 */

const DATABASE_NAMES = [OWN_DATABASE, FOREIGN_DATABASE, IMPORTED_DATABASE, DAMAGED_DATABASE];
const NO_END = Number.POSITIVE_INFINITY;
/**
 * A changed byte in a key's name breaks the histories of two keys. If more are broken, the tree lacks
 * their earlier rows.
 */
const MAX_BROKEN_KEYS = 2;

export interface Gathered {
  readonly copies: readonly Copy[];
  /** Rows that belong to no whole state. */
  readonly fragments: readonly RowSource[];
}

/**
 * Gathers the copies in all databases of the members: their own, those that leaders have sent, and
 * those that etcdkit has imported or set aside.
 */
export async function memberCopies(remains: Remains): Promise<Gathered> {
  const found: Gathered[] = [];
  for (const member of remains.members) {
    for (const name of member.files.snapNames ?? []) {
      const isDatabase = receivedIndexOf(name) > 0 || DATABASE_NAMES.includes(name);
      const examined = isDatabase ? await usableDatabase(remains, member, name) : undefined;
      if (examined !== undefined) found.push(await copiesIn(remains, member, examined));
    }
  }
  return {
    // An empty database is no copy: a start that finds no database creates one before it fails.
    copies: found.flatMap(({ copies }) =>
      copies.filter((each) => each.position ?? each.revision > 1),
    ),
    fragments: found.flatMap(({ fragments }) => fragments),
  };
}

/**
 * Examines a database in a member's snap directory, and reports its damage. Returns undefined if
 * the file is empty, cannot be read at all, or belongs to another cluster.
 */
async function usableDatabase(
  remains: Remains,
  { files, database: own, reader, loggedIds }: OpenMember,
  name: string,
): Promise<ExaminedDatabase | undefined> {
  const { fs, faults } = remains;
  const path = join(files.snapDirectory, name);
  if ((await fs.stat(path))?.size === 0) return undefined;
  if (name === OWN_DATABASE && files.choice?.program === 'etcd') {
    faults.push(`the database of an earlier run of etcdkit is not used: ${files.choice.reason}`);
    return undefined;
  }
  const examined =
    path === own?.path
      ? await withAllLogs(remains, own)
      : await examine(remains, { fs, path }, receivedIndexOf(name));
  const isForeign = reader !== undefined && isOfOtherCluster(examined, reader, loggedIds);
  const fault = isForeign ? 'belongs to another cluster than the log' : examined.fault;
  // The examination of the member has already reported the faults of the database that it uses.
  const isReported = path === own?.path && (isForeign || fault === own.fault);
  if (fault !== undefined && !isReported) faults.push(`the database ${path} ${fault}`);
  return isForeign || examined.verdict === undefined ? undefined : examined;
}

/**
 * Compares a database with the merged log of all members, if its own log left revisions unchecked.
 */
async function withAllLogs({ fs, members, log }: Remains, own: ExaminedDatabase) {
  return members.length > 1 && uncheckedRevisionOf(own) > 0 ? withAgreement(fs, own, log) : own;
}

async function examine({ log, onProgress }: Remains, { fs, path }: DatabaseView, index = 0) {
  return withAgreement(fs, atLeastAt(await examineDatabase(fs, path, onProgress), index), log);
}

/** Returns the commits in one file, from the newest back to the first that can be read whole. */
async function copiesIn(
  remains: Remains,
  member: OpenMember,
  examined: ExaminedDatabase,
): Promise<Gathered> {
  const { fs, log } = remains;
  const { path } = examined;
  const source = { witness: member.files.dataDirectory, origin: 'member' } as const;
  const lastIndex = log && whyEndMayBeLost(member) === undefined ? endOf(log.outline) : NO_END;
  // The commit that the meta pages name, which is the one that etcd would open.
  const named = examined.verdict?.isSound
    ? await wholeCopy({ fs, path }, examined, { ...source, name: path })
    : undefined;
  const seemsMixed = named !== undefined && (await isMixed(named, examined));
  if (named !== undefined && !seemsMixed && !endsTooEarly(named, examined) && log !== undefined) {
    // If the log leads without a gap from this commit to its own end, a later commit in the file
    // can add nothing, and the file need not be searched.
    if (lastSoundIndex(log.outline, indexOf(named)) >= lastIndex) return only(named);
  }

  const views = await commitViews(fs, path);
  const { views: searched, lastPut } = await views.search(lastIndex);
  const found = await newestFirst(searched);
  const file = { remains, path, source, lastPut, namedViews: views.named };
  const isWhole =
    named !== undefined && !seemsMixed && !mayHaveForeignTree(named, examined, lastPut);
  if (isWhole) return only((await laterWholeCommit(file, found, named)) ?? named);
  const namedCommits = await newestFirst(views.named);
  const namedIndex = namedCommits[0]?.index ?? 0;
  // If the log was copied before the database, all commits that are left may lie beyond its end.
  if (views.hasMetaPage && namedIndex === 0 && found.length === 0)
    found.push(...(await newestFirst((await views.search(NO_END)).views)));
  const hasLaterCommit = (found[0]?.index ?? 0) > namedIndex;
  const commits = [...namedCommits, ...found].sort(byIndexDescending);
  return damagedCommits(file, commits, views.hasMetaPage && hasLaterCommit);
}

function only(copy: Copy): Gathered {
  return { copies: [copy], fragments: [] };
}

/** A database file whose commits are searched. */
interface SearchedFile {
  readonly remains: Remains;
  readonly path: string;
  readonly source: Pick<Copy, 'witness' | 'origin'>;
  /** The highest revision of a put on any of its pages. */
  readonly lastPut: number;
  /** The commits that its meta pages name. */
  readonly namedViews: readonly DatabaseView[];
}

/** One commit in a file, and the last entry that it claims to have. */
interface Commit {
  readonly view: DatabaseView;
  readonly index: number;
}

/** Examines a commit. `copy` is undefined if a page or row is unreadable, or of another time. */
async function readCommit({ remains, path, source }: SearchedFile, view: DatabaseView) {
  const examined = await examine(remains, view, receivedIndexOf(basename(path)));
  const copy = examined.verdict?.isSound
    ? await wholeCopy(view, examined, { ...source, name: `a sound commit in ${path}` })
    : undefined;
  const hasForeignLeaf = copy !== undefined && (await isMixed(copy, examined));
  return { examined, copy: hasForeignLeaf ? undefined : copy, hasForeignLeaf };
}

/** In etcdkit's format, the digest of a bucket has already shown any page of another time. */
function hasDigests({ position }: ExaminedDatabase): boolean {
  return position?.kind === 'lmdb';
}

/** Looks for pages of another time in a commit, unless the log proves all its rows. */
async function isMixed(
  { view, compacted, provedAfter }: Copy,
  examined: ExaminedDatabase,
): Promise<boolean> {
  if (hasDigests(examined)) return false;
  if ((examined.agreement?.brokenKeys ?? 0) > MAX_BROKEN_KEYS) return true;
  return provedAfter > 0 && hasMixedPages(view, compacted);
}

/**
 * Whether a commit that seems sound may point to a tree of keys that is not its own.
 *
 * `cp` reads the pages of a running member at different times, and etcd reuses pages. So the page
 * that a commit names as the root of its keys may by then hold a small subtree of a later commit.
 * That subtree reads as a sound tree, in which most keys are silently missing. A tree is trusted if
 * it has the newest put in the file (`lastPut`), or if the log confirms its last rows.
 */
function mayHaveForeignTree(copy: Copy, examined: ExaminedDatabase, lastPut: number): boolean {
  const { agreement } = examined;
  if (hasDigests(examined) || revisionOf(examined) >= lastPut) return false;
  return endsTooEarly(copy, examined) || (agreement?.uncheckedRevision ?? 0) >= copy.revision;
}

/**
 * Whether a tree may lack its commit's last rows. The log alone need not show that, because the
 * conditions of all later writes may have failed. So a tree is also suspect if it has none of the
 * log's puts, or no row after its compaction.
 */
function endsTooEarly(copy: Copy, examined: ExaminedDatabase): boolean {
  if (hasDigests(examined) || copy.provedAfter === 0) return false;
  return (
    copy.condition === 'diverged' ||
    examined.agreement?.isUnrelated === true ||
    copy.revision <= copy.compacted
  );
}

/** Returns the newest commit that is whole, if it is later than the one that the meta pages name. */
async function laterWholeCommit(
  file: SearchedFile,
  commits: readonly Commit[],
  named: Copy,
): Promise<Copy | undefined> {
  for (const { view } of commits.filter(({ index }) => index > indexOf(named))) {
    const { examined, copy } = await readCommit(file, view);
    if (copy === undefined || mayHaveForeignTree(copy, examined, file.lastPut)) continue;
    // A higher index does not prove that a commit is later. A restore numbers the entries anew, and
    // commits from before it may remain on free pages. So the revision must be higher too.
    return copy.revision > named.revision ? copy : undefined;
  }
  return undefined;
}

/**
 * Returns what is left of the newest commit, the leases and users of the older ones, and the first
 * commit that is whole. The rows that the newest one lacks are searched on all pages of the file.
 * @param hasLaterCommit whether the file has later commits than its meta pages name
 */
async function damagedCommits(
  file: SearchedFile,
  commits: readonly Commit[],
  hasLaterCommit: boolean,
): Promise<Gathered> {
  let isLiveCopy = hasLaterCommit;
  const name = `the sound pages of ${file.path}`;
  let newest: Copy | undefined;
  const older: Copy[] = [];
  for (const { view } of commits) {
    const { examined, copy, hasForeignLeaf } = await readCommit(file, view);
    isLiveCopy ||= hasForeignLeaf;
    if (copy !== undefined) {
      // In the file of a stopped member, the commit before a damaged one is intact.
      const isIntact = newest !== undefined && !isLiveCopy && !endsTooEarly(copy, examined);
      if (isIntact || !mayHaveForeignTree(copy, examined, file.lastPut)) {
        older.push(copy);
        break;
      }
      isLiveCopy = true;
    }
    if (newest !== undefined) older.push(smallBucketsOf(newest, view, examined));
    else if (copy === undefined)
      newest = await damagedCopy(
        view,
        examined,
        { ...file.source, name },
        { ...file, isLiveCopy, isNamed: file.namedViews.includes(view) },
      );
    else
      newest = {
        ...copy,
        name,
        rows: () => [],
        covered: [],
        provedAfter: NO_END,
        condition: 'end-lost',
      };
  }
  if (newest === undefined) return { copies: older, fragments: [] };
  if (isLiveCopy) {
    const cause = 'as when a running member is copied or the disk loses writes';
    file.remains.faults.push(
      `the database ${file.path} has pages from different points in time, ${cause}`,
    );
  }
  const isEndLost = newest.condition === 'end-lost';
  const gaps = complementOf(newest.covered, isEndLost ? NO_END : newest.revision);
  const fragments = gaps.length === 0 ? [] : [await freePagesOf(file.remains, newest, gaps)];
  const revision = Math.max(newest.revision, fragments[0]?.lastPut ?? 0);
  return { copies: [{ ...newest, revision }, ...older], fragments };
}

function byIndexDescending(a: Commit, b: Commit): number {
  return b.index - a.index;
}

async function newestFirst(views: readonly DatabaseView[]): Promise<Commit[]> {
  const commits: Commit[] = [];
  for (const view of views) {
    const index = positionOf(await glanceAtDatabase(view.fs, view.path))?.index ?? 0;
    commits.push({ view, index });
  }
  return commits.sort(byIndexDescending);
}

/**
 * Describes an earlier commit of a damaged file as a copy that has only leases, users and roles.
 * Its rows need not be read: it shares most pages with the newest commit, and the search of the
 * free pages finds the others.
 */
function smallBucketsOf(newest: Copy, view: DatabaseView, examined: ExaminedDatabase): Copy {
  const damage = examined.verdict?.isSound === false ? examined.verdict.damage : undefined;
  return {
    ...newest,
    view,
    rows: () => [],
    covered: [],
    compacted: 0,
    condition: 'end-lost',
    revision: 0,
    position: positionOf(examined),
    faultyBucket: damage?.row?.bucket,
  };
}
