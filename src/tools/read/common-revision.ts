/**
 * For `snapshot diff` of two running members. Their snapshots are fetched one after the other, so
 * those of a busy cluster end at different revisions, and would differ although the members agree.
 */
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { openKeyspace } from '../../storage/offline/keyspace.js';
import { withDatabase } from '../files/database/database.js';
import { isRunning, sourceAt } from '../sources/abilities.js';
import { isEndpoint } from '../sources/endpoint-text.js';
import type { Source } from '../sources/open/open-source.js';

/** A source, and the database file that was made of it. */
interface Fetched {
  readonly source: Source;
  readonly path: string;
}

/**
 * Returns the revision at which to compare two snapshots: the last one of the older, if its member
 * has since reached the newer. Undefined if each is to be read at its own, as that of another cluster
 * is, or of a member that has lost writes.
 */
export async function commonRevision(first: Fetched, second: Fetched): Promise<number | undefined> {
  for (const { source } of [first, second])
    if (!(await isEndpoint(nodeFs, source.name))) return undefined;
  const [one, other] = [await factsOf(first), await factsOf(second)];
  const [older, newer] = one.last <= other.last ? [one, other] : [other, one];
  const isInStep = older.clusterId === newer.clusterId && older.present >= newer.last;
  return isInStep && newer.compacted <= older.last ? older.last : undefined;
}

async function factsOf({ source, path }: Fetched) {
  const keys = await sourceAt(await source.keys(), undefined);
  // A status needs no leader, so the members of a cluster without a quorum can be compared too.
  const { header } = isRunning(keys) ? await keys.databaseState() : {};
  const { currentRevision, compactRevision } = await withDatabase(nodeFs, path, openKeyspace);
  const member = { clusterId: header?.clusterId, present: header?.revision ?? 0 };
  return { ...member, last: currentRevision, compacted: compactRevision };
}
