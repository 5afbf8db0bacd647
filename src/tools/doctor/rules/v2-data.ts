import { counted } from '../../../base/counted.js';
import { shownText } from '../../../base/shown-key.js';
import type { Facts, V2Facts } from '../facts.js';

const DELETE_ADVICE =
  'Run etcd 3.5 with --enable-v2, copy what you need, and delete all v2 keys, directories, users and roles.';
/** With `--enable-v2`, even a request for `/health` is logged as a v2 read. */
const SNAPSHOT_ADVICE =
  'Once all members run 3.5 without --enable-v2, restart each in turn with --snapshot-count=1, and again without it';

const SERVED_NOTE =
  'the cluster has keys of the v2 API, which no v3 client sees and no snapshot includes. They block the upgrade to etcd 3.6. GET /v2/keys?recursive=true lists them';

/** Mentions v2 data that blocks the upgrade to 3.6. It does no harm until then, so it is no verdict. */
export function v2Notes({ directories, hasV2Keys }: Facts): readonly string[] {
  const ofDirectories = directories.flatMap(({ path, v2 }) => {
    if (v2 === undefined) return [];
    const mayHaveKeys = v2.stored > 0 || v2.writtenPaths.length > 0;
    const advice = mayHaveKeys ? `${DELETE_ADVICE} ${SNAPSHOT_ADVICE}` : SNAPSHOT_ADVICE;
    return `etcd 3.6 would refuse ${path}: ${findings(v2).join('; ')}. ${advice}`;
  });
  return hasV2Keys ? [SERVED_NOTE, ...ofDirectories] : ofDirectories;
}

function findings({ stored, storedPaths, requests, writtenPaths }: V2Facts): string[] {
  const more = stored > storedPaths.length ? `, and ${stored - storedPaths.length} more` : '';
  const writes =
    writtenPaths.length > 0 ? `, including writes or deletions of ${named(writtenPaths)}` : '';
  return [
    ...(stored > 0
      ? [`its last Raft snapshot has data of the v2 API (${named(storedPaths)}${more})`]
      : []),
    ...(requests > 0
      ? [`at startup it replays ${counted(requests, 'v2 request')} from its WAL${writes}`]
      : []),
  ];
}

/** The store keeps keys under `/1`, and users and roles under `/2`. */
function named(paths: readonly string[]): string {
  const nameOf = (path: string) =>
    path.startsWith('/1/') ? path.slice('/1'.length) : path.replace(/^\/2\/(user|role)s\//, '$1 ');
  return paths.map((path) => shownText(nameOf(path))).join(', ');
}
