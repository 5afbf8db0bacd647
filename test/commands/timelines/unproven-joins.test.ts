/** Between two backups of a compacting cluster, a restore may leave no trace. */

import { cp, readdir, readFile, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { decodeManifest, encodeManifest } from '../../../src/tools/backup/manifest.js';
import { jsonLines, Site } from './site.js';

const UNPROVEN = /^cannot confirm that the later history continues from revision 4\./m;
const UNCONFIRMED = { stderr: expect.stringMatching(UNPROVEN), exitCode: 7 };

/** Revision 4 is stored, and is the last one. */
async function backedUp(isEncrypted: boolean): Promise<Site> {
  const site = await Site.start(isEncrypted);
  await site.member.put('/k', 'shared');
  await site.member.put('/stable', 'x');
  await site.member.put('/k', 'stored');
  await site.backUp();
  return site;
}

/** Passes the stored revision and Raft index, and keeps only the last version of a key. */
async function overwriteAndCompact(site: Site, key: string): Promise<void> {
  for (let left = 10; left > 0; left--) await site.member.del('/none');
  for (const value of ['1', '2', '3']) await site.member.put(key, value);
  await site.member.client.kv.compact({ revision: await site.revision(), physical: true });
}

/** Leaves the manifests as the releases wrote them that compared no rows. */
async function removeSampledRows({ store }: Site): Promise<void> {
  for (const name of await readdir(store)) {
    if (!name.endsWith('Z.json')) continue;
    const manifest = decodeManifest(
      basename(name, '.json'),
      await readFile(join(store, name), 'utf8'),
    );
    const fields = {
      ...manifest,
      row_sample: undefined,
      last_rows: undefined,
      timeline: undefined,
    };
    await writeFile(join(store, name), encodeManifest(fields));
  }
}

async function timelinesOfBackups(site: Site): Promise<number[]> {
  const { stdout } = await site.succeed(`backup list ${site.store} -w=json`);
  return jsonLines(stdout).map(({ timeline }) => timeline);
}

const READS = [
  'get /k --rev=4 --context=prod',
  'get / --prefix --rev=4 --context=prod',
  'history /k --context=prod',
  'revert --rev=4 --overwrite --dry-run --context=prod',
];

describe.each([false, true])('(public key: %s)', (isEncrypted) => {
  it('a read says that a restore may have dropped its revision', async () => {
    const site = await backedUp(isEncrypted);
    await site.restore('--rev=3');
    await overwriteAndCompact(site, '/k');
    for (const line of READS) expect(await site.run(line), line).toMatchObject(UNCONFIRMED);
    await site.backUp();
    for (const line of [...READS, 'history /k --from=STORE'])
      expect(await site.run(line), line).toMatchObject(UNCONFIRMED);
  });

  it('a put at a revision that the previous backup had compacted shows a restore', async () => {
    const site = await Site.start(isEncrypted);
    for (const value of ['shared', 'replaced', 'stored']) await site.member.put('/k', value);
    await site.backUp();
    await site.member.client.kv.compact({ revision: 4, physical: true });
    await site.backUp();
    await site.restore('--rev=2');
    await site.member.put('/new', 'only after the restore');
    await overwriteAndCompact(site, '/k');
    expect((await site.backUp()).stderr).toContain('the history has changed');
    expect(await timelinesOfBackups(site)).toEqual([1, 1, 2]);
    const { stdout } = await site.succeed('history / --prefix --context=prod');
    expect(stdout).not.toMatch(/replaced|stored/);
  });

  it('a member that has not finished the same compaction stays on its timeline', async () => {
    const site = await Site.start(isEncrypted);
    const [fast, slow] = [site.newPath(), site.newPath()];
    await site.replaceBy(fast);
    for (const value of ['1', '2', '3', '4', '5']) await site.member.put('/k', value);
    await site.member.stop();
    await cp(fast, slow, { recursive: true });
    await site.replaceBy(fast);
    await site.member.client.kv.compact({ revision: 6, physical: true });
    await site.backUp();
    await site.replaceBy(slow, ['--compaction-batch-limit=1', '--compaction-sleep-interval=1h']);
    await site.member.client.kv.compact({ revision: 6 });
    await site.member.put('/k', '6');
    expect((await site.backUp()).stderr).toBe('');
    expect(await timelinesOfBackups(site)).toEqual([1, 1]);
  });

  it('no read doubts if the last stored change is still in the cluster', async () => {
    const site = await backedUp(isEncrypted);
    await overwriteAndCompact(site, '/other');
    for (const line of READS) expect((await site.succeed(line)).stderr).not.toContain('Warning');
    await site.backUp();
    for (const line of READS) expect((await site.succeed(line)).stderr).not.toContain('Warning');
  });

  it('backups that overlap are proven only if their writer has compared rows', async () => {
    const site = await backedUp(isEncrypted);
    await site.member.client.kv.compact({ revision: 4, physical: true });
    await site.member.put('/k', 'later');
    await site.backUp();
    const line = 'history /k --from=STORE';
    const compared = await site.succeed(line);
    expect(compared.stderr).not.toContain('Warning');
    await removeSampledRows(site);
    const { stdout, stderr, exitCode } = await site.run(line);
    expect([stdout, exitCode]).toEqual([compared.stdout, 7]);
    expect(stderr).toContain(
      'cannot confirm that the later history continues from revisions 2 to 4',
    );
  });

  it('regular backups stay on their timeline, and only unproven revisions are in doubt', async () => {
    const site = await backedUp(isEncrypted);
    for (let left = 3; left > 0; left--) {
      await overwriteAndCompact(site, '/k');
      expect((await site.backUp()).stderr).toBe('');
    }
    expect(await timelinesOfBackups(site)).toEqual([1, 1, 1, 1]);
    for (const line of [
      `backup list ${site.store}`,
      'backup verify STORE --drill',
      `backup restore STORE --data-dir=${site.newPath()}`,
      'get /k --from=STORE',
      'get /k --rev=3 --context=prod',
      `get /k --rev=${await site.revision()} --context=prod`,
    ]) {
      expect((await site.succeed(line)).stderr, line).not.toContain('Warning');
    }
    const { stderr } = await site.run('history /k --context=prod');
    expect(stderr.match(/cannot confirm/g)).toHaveLength(1);
  });
});
