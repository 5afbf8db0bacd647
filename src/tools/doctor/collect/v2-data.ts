import { join } from 'node:path';
import type { Fs } from '../../../base/platform/files/fs.js';
import { isAtLeast, isOfSeries } from '../../../base/release.js';
import { loggedRequestOf } from '../../../member/replay/outcomes/logged-request.js';
import { bytesOf } from '../../../protocol/proto/text/message-schema.js';
import { committedSnapshots } from '../../../storage/offline/log-coverage.js';
import { readSnapshotFile } from '../../../storage/offline/log-directory.js';
import { v2UserPaths } from '../../../storage/snap/v2-store-json.js';
import { snapshotIndexOf } from '../../files/members/outdated-database.js';
import { attempt, resultOf } from '../../replay/examination/examine-database.js';
import type { OpenMember } from '../../replay/examination/examine-member.js';
import { decodeEntryContent } from '../../wal/decode-entry.js';
import { v2KindOf, v2RequestOf } from '../../wal/v2-requests.js';
import type { V2Facts } from '../facts.js';

/** At most this many paths are kept, of the snapshot and of the WAL each. */
const MAX_PATHS = 10;
/** etcd creates these by itself, with the first user or role. */
const OWN_PATH = /^\/2(\/(users|roles|enabled))?\/?$/;
/** These change no key, but etcd 3.6 refuses them too. */
const READS: ReadonlySet<string> = new Set(['v2_read', 'v2_sync']);

/**
 * Finds what `etcdutl check v2store` detects: data of the v2 API in the Raft snapshot from which a
 * member starts, and v2 requests in the WAL after it. Returns undefined if there is neither.
 */
export async function v2DataOf(
  fs: Fs,
  member: OpenMember,
  clusterVersion = '',
): Promise<V2Facts | undefined> {
  const { reader, files } = member;
  if (reader === undefined || files.program !== 'etcd' || isAtLeast(clusterVersion, '3.6')) {
    return undefined;
  }
  const { index, paths } = await startingStore(fs, member);
  const written = new Set<string>();
  // etcd 3.4 logs a v2 read for each check of its health, and is upgraded to 3.5 first.
  const countsReads = isOfSeries(clusterVersion, '3.5');
  let requests = 0;
  await reader.entries(
    (entry) => {
      // This quick test spares most entries the slow decoding by field names.
      if (!entry.isVerified || 'caller' in loggedRequestOf(entry)) return;
      const request = v2RequestOf(decodeEntryContent(entry));
      if (request === undefined) return;
      const isWrite = v2KindOf(request) === 'v2';
      if (isWrite || (countsReads && READS.has(v2KindOf(request)))) requests += 1;
      const path = bytesOf(request, 'Path').toString();
      if (isWrite && written.size < MAX_PATHS && !OWN_PATH.test(path)) written.add(path);
    },
    { from: index + 1 },
  );
  if (paths.length + requests === 0) return undefined;
  return {
    stored: paths.length,
    storedPaths: paths.slice(0, MAX_PATHS),
    requests,
    writtenPaths: [...written],
  };
}

async function startingStore(
  fs: Fs,
  { reader, files }: OpenMember,
): Promise<{ index: number; paths: readonly string[] }> {
  for (const { index } of reader ? committedSnapshots(reader.outline).toReversed() : []) {
    const name = files.snapNames?.find((each) => snapshotIndexOf(each) === index);
    if (name === undefined) continue;
    const read = async () =>
      v2UserPaths((await readSnapshotFile(fs, join(files.snapDirectory, name))).data);
    // A start skips a damaged file too, and the examination reports it.
    const paths = resultOf(await attempt(read));
    if (paths !== undefined) return { index, paths };
  }
  return { index: 0, paths: [] };
}
