import { basename, join } from 'node:path';
import {
  FOREIGN_DATABASE,
  IMPORTED_DATABASE,
  OWN_DATABASE,
} from '../../../../member/bootstrap/take-over.js';
import { DAMAGED_DATABASE } from '../../../../member/repair/damaged-file.js';
import { endOf, lastSoundIndex } from '../../../logs/log-coverage.js';
import {
  type ExaminedDatabase,
  examineDatabase,
  glanceAtDatabase,
  isOfOtherCluster,
  withAgreement,
} from '../../../replay/examination/examine-database.js';
import { atLeastAt, type OpenMember } from '../../../replay/examination/examine-member.js';
import { receivedIndexOf } from '../../../replay/examination/member-files.js';
import type { DatabaseView } from '../../../replay/state/replayed-file.js';
import { endDoubtOf } from '../shared/log-end.js';
import type { Remains } from '../shared/remains.js';
import { complementOf } from '../shared/revision-ranges.js';
import { type Copy, indexOf, positionOf, type RowSource, wholeCopy } from './copy.js';
import { damagedCopy } from './damaged-copy.js';
import { commitViews } from './file-views.js';
import { freePagesOf } from './free-pages.js';

const DATABASE_NAMES = [OWN_DATABASE, FOREIGN_DATABASE, IMPORTED_DATABASE, DAMAGED_DATABASE];
const NO_END = Number.POSITIVE_INFINITY;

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
  const { fs, members, faults } = remains;
  const found: Gathered[] = [];
  for (const member of members) {
    const { files, database: own, reader, loggedIds } = member;
    for (const name of files.snapNames ?? []) {
      const path = join(files.snapDirectory, name);
      if (receivedIndexOf(name) === 0 && !DATABASE_NAMES.includes(name)) continue;
      if ((await fs.stat(path))?.size === 0) continue;
      const examined =
        path === own?.path
          ? await withAllLogs(remains, own)
          : await examine(remains, { fs, path }, receivedIndexOf(name));
      const isForeign = reader !== undefined && isOfOtherCluster(examined, reader, loggedIds);
      const fault = isForeign ? 'belongs to another cluster than the log' : examined.fault;
      // The findings of the member have the faults of its own database.
      const isKnown = path === own?.path && (isForeign || fault === own.fault);
      if (fault !== undefined && !isKnown) faults.push(`the database ${path} ${fault}`);
      if (!isForeign && examined.verdict) found.push(await copiesIn(remains, member, examined));
    }
  }
  return {
    // A database without entries is what a failed start leaves in place of a lost one.
    copies: found.flatMap(({ copies }) =>
      copies.filter((each) => each.position ?? each.revision > 1),
    ),
    fragments: found.flatMap(({ fragments }) => fragments),
  };
}

/** The logs of the other members may prove what a member's own could not. */
async function withAllLogs({ fs, members, log }: Remains, own: ExaminedDatabase) {
  return members.length > 1 && own.agreement?.uncheckedRevision ? withAgreement(fs, own, log) : own;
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
  const lastIndex = log && endDoubtOf(member) === undefined ? endOf(log.outline) : NO_END;
  const named = examined.verdict?.isSound
    ? await wholeCopy({ fs, path }, examined, { ...source, name: path })
    : undefined;
  // The log has all that a later commit in the file could have.
  if (named && log && lastSoundIndex(log.outline, indexOf(named)) >= lastIndex)
    return { copies: [named], fragments: [] };

  const views = await commitViews(fs, path);
  const commits = await newestFirst([
    ...(named ? [] : views.named),
    ...(await views.search(lastIndex)),
  ]);
  const damaged: Copy[] = [];
  let whole = named;
  for (const { view, index } of commits) {
    if (named !== undefined && index <= indexOf(named)) break;
    const commit = await examine(remains, view, receivedIndexOf(basename(path)));
    if (commit.verdict?.isSound === true) {
      const copy = await wholeCopy(view, commit, { ...source, name: `a sound commit in ${path}` });
      // A restore numbers the entries anew, and leaves commits with higher numbers in free pages.
      if (named === undefined || copy.revision > named.revision) whole = copy;
      break;
    }
    if (named !== undefined) continue;
    const name = `the sound pages of ${path}`;
    const [newest] = damaged;
    damaged.push(
      newest
        ? smallBucketsOf(newest, view, commit)
        : await damagedCopy(view, commit, { ...source, name }),
    );
  }
  const [newest, ...older] = damaged;
  const sound = whole === undefined ? [] : [whole];
  if (newest === undefined) return { copies: sound, fragments: [] };
  const isEndLost = newest.condition === 'end-lost';
  const gaps = complementOf(newest.covered, isEndLost ? NO_END : newest.revision);
  const fragments = gaps.length === 0 ? [] : [await freePagesOf(remains, newest, gaps)];
  const revision = Math.max(newest.revision, fragments[0]?.lastPut ?? 0);
  return { copies: [{ ...newest, revision }, ...older, ...sound], fragments };
}

async function newestFirst(views: readonly DatabaseView[]) {
  const commits: { view: DatabaseView; index: number }[] = [];
  for (const view of views) {
    const index = positionOf(await glanceAtDatabase(view.fs, view.path))?.index ?? 0;
    commits.push({ view, index });
  }
  return commits.sort((a, b) => b.index - a.index);
}

/** An earlier commit shares most pages with the newest one, and its other rows are on free pages. */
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
