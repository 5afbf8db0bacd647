import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { FILL_FLAGS, fill } from '../data/fill.js';
import { historyOf, SHAPES, type ShapeName } from '../data/shapes.js';
import type { BenchParts } from '../harness/parts.js';
import { printed, Shell } from '../harness/shell.js';

const REVISIONS_FILE = 'revisions.json';
const ACCOUNTS = [
  'etcdctl role add app',
  'etcdctl role grant-permission app read /app/ --prefix',
  'etcdctl user add alice:secret',
  'etcdctl user grant-role alice app',
];

/**
 * Lets a real etcd write a history, and leaves it in every form:
 *
 * - `old.db`, `new.db`: snapshots after its first half and at its end
 * - `store`: a full backup of the first half, and the changes of the second
 * - `dir`: the data directory of the stopped member, with its whole WAL
 * - `all.json`: the output of `get`
 */
export async function makeDataSet(
  parts: BenchParts,
  shape: ShapeName,
  megabytes: number,
  directory: string,
): Promise<void> {
  const server = await parts.create('etcd', `breadth-${shape}-${megabytes}`, FILL_FLAGS);
  await server.start();
  const shell = new Shell(parts, directory);
  const variables = { ETCDCTL_ENDPOINTS: server.endpoint };
  const [older, newer] = historyOf(shape, megabytes);
  const { writesPerRevision } = SHAPES[shape];
  const mid = await fill(server, older, writesPerRevision);
  await shell.succeed([...ACCOUNTS, 'etcdctl snapshot save old.db'].join(' && '), { variables });
  let last = 0;
  await shell.run('etcdkit backup follow --to store --interval 1s -w json', {
    variables,
    until: async (output) => {
      await printed(output, '"following"');
      // The last step is one write. The follower may report it before etcd has answered it.
      last = (await fill(server, newer.slice(0, -1), writesPerRevision)) + 1;
      await Promise.all([printed(output, `"revision":${last}`), fill(server, newer.slice(-1), 1)]);
    },
  });
  const save = 'etcdctl snapshot save new.db && etcdkit get / --prefix -w json >all.json';
  await shell.succeed(save, { variables });
  await server.stop();
  cpSync(server.dataDirectory, join(directory, 'dir'), { recursive: true });
  await parts.end(server);
  writeFileSync(
    join(directory, REVISIONS_FILE),
    JSON.stringify({ MID: `${mid}`, LAST: `${last}` }),
  );
}

/** Returns the variables `$MID` and `$LAST` of a data set. */
export function revisionsOf(directory: string): Record<string, string> {
  return JSON.parse(readFileSync(join(directory, REVISIONS_FILE), 'utf8'));
}
