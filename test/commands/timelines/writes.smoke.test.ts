import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Permission_Type } from '../../../src/protocol/proto/gen/authpb/auth.js';
import { DirectoryStore } from '../../../src/tools/stores/directory-store.js';
import { undoOf } from '../time/support.js';
import { jsonLines, Site } from './site.js';

async function backedUpSite(isEncrypted = false): Promise<Site> {
  const site = await Site.start(isEncrypted);
  for (const value of ['2', '3', '4', '5', '6']) await site.member.put('/k', value);
  await site.backUp();
  return site;
}

describe('the undo of a write', () => {
  async function copy(site: Site, to: string): Promise<{ undo: string; stderr: string }> {
    const { stdout, stderr } = await site.succeed(`cp /k ${to} --context=prod -w=json`);
    return { undo: JSON.parse(stdout).undo, stderr };
  }

  it('works, but hits no other change after a restore', async () => {
    const site = await backedUpSite(true);
    const reverted = undoOf((await site.succeed('revert /k --context=prod --yes')).stdout);
    const { undo: copied } = await copy(site, '/copy');
    const redo = undoOf((await site.succeed(`${copied} --yes`)).stdout);
    expect(redo.match(/--timeline=1/g)).toHaveLength(1);
    await site.restore('');
    for (const key of ['/orders/1', '/orders/2']) await site.member.put(key, 'paid');
    // The new timeline has no number before its first backup.
    await site.succeed(`${(await copy(site, '/early')).undo} --yes`);
    await site.backUp();
    for (const undo of [reverted, copied])
      expect((await site.run(`${undo} --yes`)).stderr).toContain('the cluster is on timeline 2');
    const { undo } = await copy(site, '/late');
    expect(undo).toContain('--timeline=2');
    await site.succeed(`${undo} --yes`);
    expect(await site.keys()).toEqual({ '/k': '6', '/orders/1': 'paid', '/orders/2': 'paid' });
  });

  it('of a deletion works, but revives no other key after a restore', async () => {
    const site = await backedUpSite();
    await site.member.put('/jobs/wanted', 'x');
    const deletion = await site.run('del /jobs/ --prefix --context=prod', {
      errorIsTerminal: true,
    });
    const undo = `${/To restore them: (.*)/.exec(deletion.stderr)?.[1]} --yes`;
    await site.succeed(undo);
    expect(await site.keys()).toEqual({ '/k': '6', '/jobs/wanted': 'x' });
    await site.restore('');
    await site.member.put('/jobs/cancelled', 'x');
    await site.member.del('/jobs/cancelled');
    await site.backUp();
    const { stderr } = await site.run(undo);
    expect(await site.keys()).toEqual({ '/k': '6' });
    expect(stderr).toContain('the cluster is on timeline 2');
  });

  it.each(['/jobs/ --prefix', '/jobs/a /jobs/z --range', '/jobs/ /jobs0 --range'])(
    'of "del %s" works for a user who has only that prefix',
    async (range) => {
      const site = await backedUpSite();
      await site.member.put('/jobs/wanted', 'x');
      const { auth } = site.member.client;
      for (const name of ['root', 'jobs']) {
        await auth.userAdd({ name, password: 'secret' });
        await auth.roleAdd(name);
        await auth.userGrantRole(name, name);
      }
      const perm = {
        permType: Permission_Type.READWRITE,
        key: Buffer.from('/jobs/'),
        rangeEnd: Buffer.from('/jobs0'),
      };
      await auth.roleGrantPermission('jobs', perm);
      await auth.enable();
      const user = '--context=prod --user=jobs --password=secret';
      const { stderr } = await site.run(`del ${range} ${user}`, { errorIsTerminal: true });
      await site.succeed(`${/To restore them: (.*)/.exec(stderr)?.[1]} --password=secret --yes`);
      expect((await site.succeed(`get /jobs/wanted ${user}`)).stdout).toBe('/jobs/wanted\nx\n');
    },
  );

  it('works in a context without the key of its backups', async () => {
    const site = await backedUpSite(true);
    await site.succeed('context set prod --identity=');
    await site.succeed(`${(await copy(site, '/copy')).undo} --yes`);
    expect(await site.keys()).toEqual({ '/k': '6' });
  });

  it('works if the store never answers, which is asked only for an undo that is shown', async () => {
    const site = await backedUpSite();
    const list = vi.spyOn(DirectoryStore.prototype, 'list').mockReturnValue(new Promise(() => {}));
    onTestFinished(() => list.mockRestore());
    await site.succeed('cp /k /plain --context=prod');
    expect(list).not.toHaveBeenCalled();
    const { undo, stderr } = await copy(site, '/copy');
    expect(stderr).toContain('the undo names no timeline');
    list.mockRestore();
    await rm(site.store, { recursive: true });
    await site.succeed(`${undo} --yes`);
    expect(await site.keys()).toEqual({ '/k': '6', '/plain': '6' });
  });
});

describe('undelete from a store', () => {
  const undelete = 'undelete /k --from=STORE --context=prod';

  /** Keeps the size, so that only a read shows the damage. */
  async function damageBackup({ store }: Site, at: number): Promise<void> {
    const names = (await readdir(store)).filter((name) => name.includes('.db.')).sort();
    const path = join(store, names[at] ?? '');
    const zeros = (await readFile(path)).fill(0);
    // Backups of one state may be hard links to one file.
    await rm(path);
    await writeFile(path, zeros);
  }

  it.each([
    { at: 0, isDeletionStored: false },
    { at: 0, isDeletionStored: true },
    { at: 1, isDeletionStored: true },
  ])('takes another backup of the same state for a damaged one: %j', async (scene) => {
    const site = await Site.start();
    await site.member.put('/k', 'good');
    await site.follow(async () => {
      await site.member.put('/other', 'x');
      if (scene.isDeletionStored) await site.member.del('/k');
    });
    await site.backUp();
    await site.member.del('/k');
    await damageBackup(site, scene.at);
    await site.succeed(undelete);
    expect(await site.keys()).toEqual({ '/k': 'good', '/other': 'x' });
  });

  it('takes no older state for a damaged one', async () => {
    const site = await backedUpSite();
    await site.member.put('/k', 'newest');
    await site.backUp();
    await site.member.del('/k');
    await damageBackup(site, 1);
    const { exitCode, stderr } = await site.run(undelete);
    expect([exitCode, stderr]).toEqual([1, expect.stringMatching(/Error: .*is damaged/)]);
    expect(await site.keys()).toEqual({});
    expect(stderr).toContain('--from STORE/NAME');
    const [older] = jsonLines((await site.succeed(`backup list ${site.store} -w=json`)).stdout);
    const line = `undelete /k --from=${site.store}/${older.name} --context=prod`;
    expect((await site.run(line)).stderr).toMatch(/a later value.*--rev=6/s);
    await site.succeed(`${line} --rev=6`);
    expect(await site.keys()).toEqual({ '/k': '6' });
  });

  it.each([
    ['newest', 1, {}],
    ['older', 0, { '/k': 'newest' }],
  ])('writes no outdated value if the %s manifest is damaged', async (which, exitCode, keys) => {
    const site = await backedUpSite();
    await site.member.put('/k', 'newest');
    await site.backUp();
    await site.member.del('/k');
    const manifests = (await readdir(site.store)).filter((name) => /^\d.*json$/.test(name)).sort();
    await writeFile(join(site.store, manifests[which === 'newest' ? 1 : 0] ?? ''), '{');
    expect([(await site.run(undelete)).exitCode, await site.keys()]).toEqual([exitCode, keys]);
    await site.succeed(`${undelete} --rev=6 --overwrite`);
    expect(await site.keys()).toEqual({ '/k': '6' });
  });

  it('ignores dropped writes, also if nothing was written after the restore', async () => {
    const site = await Site.start();
    await site.member.put('/k', 'good');
    await site.follow(async () => {
      await site.member.del('/k');
      await site.member.put('/k', 'dropped');
    });
    await site.restore('--rev=3');
    await site.member.client.kv.compact({ revision: 2 });
    await site.backUp();
    await site.succeed(undelete);
    expect(await site.keys()).toEqual({ '/k': 'good' });
  });
});
