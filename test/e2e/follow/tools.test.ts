import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { startBinary } from '../../support/run-binary.js';
import { stablePort } from '../../support/stable-port.js';
import { tempDir } from '../../support/temp-dir.js';
import { output, run } from '../bad-day/scene.js';
import {
  ALL,
  clientOf,
  command,
  promote,
  startFollower,
  startOurs,
  startSource,
  untilError,
} from './scene.js';

const SECRET = JSON.stringify({ apiVersion: 'v1', kind: 'Secret', data: { token: 'aHVzaA==' } });

/** A cluster whose revisions have gaps. Its last row has revision 5, and it is at revision 7. */
async function partialCopy(flags: readonly string[] = []) {
  const directory = await tempDir();
  const data = join(directory, 'data');
  const source = await startSource();
  await source.client.put('/registry/secrets/shop/token', SECRET);
  await source.client.put('/other', '1');
  const follower = await startFollower(source.endpoint, ['--follow-prefix=/registry/', ...flags], {
    storage: { directory: data },
  });
  await follower.client.put('/registry/gone', '1');
  await follower.client.delete('/registry/gone');
  await source.client.put('/other', '2');
  await source.client.put('/other', '3');
  await follower.client.get('/other');
  return { directory, data, source, follower };
}

it('writes forwarded calls, promote and delete-moved to the audit log', async () => {
  const log = join(await tempDir(), 'audit.log');
  const { follower } = await partialCopy([`--audit-log=${log}`]);
  expect(await promote(follower.endpoint)).toMatchObject({ exitCode: 0 });
  expect(await command(follower.endpoint, 'delete-moved', '--dry-run')).toMatchObject({
    exitCode: 0,
  });
  await follower.stop();
  const lines = (await readFile(log, 'utf8')).trim().split('\n');
  expect(lines.map((line) => JSON.parse(line))).toEqual(
    expect.arrayContaining([
      expect.objectContaining({ method: 'KV/Put', key: '/registry/gone', revision: 4 }),
      expect.objectContaining({ method: 'Follow/Promote', code: 'OK' }),
      expect.objectContaining({ method: 'Follow/DeleteAtSource', dry_run: true }),
    ]),
  );
});

it('finds and counts copied changes in the log, and hides their Secrets', async () => {
  const { data } = await partialCopy();
  const gone = await output('wal grep', data, '--key=/registry/gone');
  expect(gone).toContain('revision:4 put:<key:"/registry/gone" value:"1"');
  expect(gone).toContain('revision:5 delete_range:<key:"/registry/gone"');
  const secrets = [data, '--prefix=/registry/secrets/'];
  expect(await output('wal grep', ...secrets)).not.toContain('aHVzaA==');
  expect(await output('wal grep', ...secrets, '--show-secrets')).toContain('aHVzaA==');
  const { total } = JSON.parse(await output('wal stat', data, '-w=json'));
  expect(total).toMatchObject({ puts: 2, deletes: 1 });
});

it('bumps a restored revision from the one that clients have seen', async () => {
  const { directory, follower } = await partialCopy();
  const [file, restored] = [join(directory, 'copy.db'), join(directory, 'restored')];
  await command(follower.endpoint, 'snapshot save', file);
  const bump = ['--bump-revision=1', '--mark-compacted'];
  await output('snapshot restore', file, `--data-dir=${restored}`, ...bump);
  const status = await run('snapshot status', [restored, '-w=json']);
  expect(JSON.parse(status.stdout).revision).toBe(8);
});

it('serves a snapshot read-only at a revision that changed only other keys', async () => {
  const { directory, follower } = await partialCopy();
  const file = join(directory, 'copy.db');
  await command(follower.endpoint, 'snapshot save', file);
  const url = `http://127.0.0.1:${await stablePort()}`;
  const argv = ['serve', '--read-only', file, '--rev=3', `--listen-client-urls=${url}`];
  const server = startBinary('etcdkit', argv);
  onTestFinished(async () => {
    server.child.kill();
    await server.done;
  });
  const { header, count } = await clientOf(url).kv.range({ ...ALL, revision: 3 });
  expect([header?.revision, count]).toEqual([3, 1]);
});

it('refuses backup follow, which would make a full backup at each gap', async () => {
  const { directory, follower } = await partialCopy();
  const ran = await command(follower.endpoint, 'backup follow', `--to=${directory}/backups`);
  expect(ran).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('have gaps') });
});

it('says in the refusal of promote why there is no copy', async () => {
  const url = `http://127.0.0.1:${await stablePort()}`;
  const self = await startOurs([`--follow=${url}`, `--listen-client-urls=${url}`]);
  await untilError(self.client, /names this cluster itself/);
  expect(await promote(self.endpoint)).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining('--follow names this cluster itself'),
  });
});

it('refuses a member with other --follow flags before it is added', async () => {
  const { source, follower } = await partialCopy();
  const joining = (endpoint: string, ...flags: string[]) =>
    startOurs([`--join=${endpoint}`, '--name=new', ...flags], { storage: 'disk' });
  const follow = `--follow=${source.endpoint}`;
  await expect(joining(follower.endpoint)).rejects.toThrow('start it with --follow');
  await expect(joining(follower.endpoint, follow)).rejects.toThrow('prefixes of a cluster cannot');
  await expect(joining(source.endpoint, follow)).rejects.toThrow('does not run with --follow');
  for (const { client } of [source, follower]) {
    expect((await client.cluster.memberList()).members).toHaveLength(1);
  }
});
