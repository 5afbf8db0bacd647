import { readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { describe, expect, it, onTestFinished } from 'vitest';
import Get from '../../../src/commands/get.js';
import { history, openSource } from '../../../src/tools.js';
import { runCommand } from '../../support/run-command.js';
import { ONLY_ORIGIN, output } from '../time/support.js';
import { restoreAs, startMember, workplace } from './support.js';

/** A cluster whose context names a directory of backups. */
async function start() {
  const [{ home, run: bare }, cluster] = [await workplace(), await startMember()];
  const backups = join(home, 'back,ups');
  await output(bare(`context set prod ${cluster.endpoints} --backups=${backups}`));
  const run = (line: string) => bare(`${line} --context=prod`);
  const files = async (ending: string) =>
    (await readdir(backups))
      .filter((name) => name.endsWith(ending))
      .map((name) => join(backups, name));
  /** Makes a revision with the value and one more, which both only a new backup keeps. */
  const store = async (value: string, ...flags: string[]) => {
    await cluster.put('/k', value);
    const revision = await cluster.put('/other', value);
    await cluster.backUp(backups, ...flags);
    await cluster.client.kv.compact({ revision, physical: true });
  };
  return { home, bare, run, cluster, backups, files, store };
}

describe('the backups of a context', () => {
  it('are opened only for what the cluster lacks, and cost only their part', async () => {
    const { run, cluster, backups, store } = await start();
    await store('two');
    await store('four');
    await cluster.put('/k', 'six');
    expect(await run('get /k --rev=2')).toEqual({ stdout: '/k\ntwo\n', stderr: '', exitCode: 0 });
    await rename(backups, `${backups}.away`);
    for (const line of ['get /k', 'get /k --rev=5', 'ls /', 'history /k --start-rev=6'])
      expect(await run(line), line).toMatchObject({ stderr: '', exitCode: 0 });
    // The search for an earlier run may look at the backups, but does not depend on them.
    for (const line of ['revert --rev=6 --dry-run', 'revert /k --dry-run'])
      expect(await run(line), line).toMatchObject({ stderr: ONLY_ORIGIN, exitCode: 0 });
    expect(await run('history /k --summary')).toMatchObject({
      stdout: expect.stringContaining('those before revision 5 are compacted'),
      stderr: expect.stringContaining(`${backups} is left out`),
      exitCode: 7,
    });
    await output(run('revert --rev=4 --yes'), 1);
    expect((await run(`revert --rev=6 --yes --from=${backups}`)).exitCode).not.toBe(0);
    expect(await output(run('get /k'))).toBe('/k\nsix\n');
  });

  it('are decrypted with its key, also if the context is a source', async () => {
    const { home, bare, run, store } = await start();
    const identity = await generateX25519Identity();
    await writeFile(join(home, 'key'), identity);
    for (const value of ['two', 'four'])
      await store(value, `--recipient=${await identityToRecipient(identity)}`);
    expect(await run('get /k --rev=2')).toMatchObject({
      stderr: expect.stringMatching(/is left out.*encrypted/),
      exitCode: 1,
    });
    expect(await output(run(`get /k --rev=2 --identity=${home}/key`))).toBe('/k\ntwo\n');
    await output(bare(`context set prod --identity=${home}/key`));
    expect(await output(bare('get /k --rev=2 --from=context:prod'))).toBe('/k\ntwo\n');
    await output(run('revert /k --yes'));
    expect(await output(run('get /k'))).toBe('/k\ntwo\n');
  });

  it.each([1, 2])('have a gap where backup %i is damaged', async (at) => {
    const { run, files, store } = await start();
    for (const value of ['two', 'four', 'six']) await store(value);
    await writeFile((await files('.db.zst'))[at] ?? '', 'damaged');
    const { stdout, stderr, exitCode } = await run('history / --prefix --fields');
    const [from, to] = [2 * at + 2, 2 * at + 3];
    expect([exitCode, stderr]).toEqual([7, expect.stringMatching(/left out.*is damaged/)]);
    expect(stdout).toContain(`net of revisions ${from}..${to}  changed /k`);
    expect(stderr).toContain(`revisions ${from} to ${to} are in no backup\n`);
    expect(stdout).toContain('\n6 changes');
    expect(await output(run('history /none --prefix'), 7)).toContain('no change is known');
    // Only the last backup could prove that the cluster continues the others.
    const early = await output(run('history /none --prefix --end-rev=3'), at === 2 ? 7 : 0);
    expect(early).toContain(at === 2 ? 'no change is known' : 'no changes');
    await output(run(`revert --rev=${from} --overwrite --yes`), 1);
    expect(await output(run('get /k'))).toBe('/k\nsix\n');
  });

  it.each(['damaged', 'lost'])('are read up to a %s file of changes', async (fault) => {
    const { run, cluster, backups, files } = await start();
    await cluster.follow(backups, async (stored) => {
      for (const value of ['two', 'three', 'four']) await stored(await cluster.put('/k', value));
    });
    await cluster.compact();
    const file = (await files('.log.gz')).find((name) => name.includes('3-0000000003_')) ?? '';
    await (fault === 'lost' ? rm(file) : writeFile(file, 'damaged'));
    const { stdout, stderr } = await run('history /k --summary');
    expect(stderr).toMatch(/is damaged|are missing/);
    expect(stdout).toMatch(/^revision 2: created.*\nrevision 4: .*net of revisions 3..5\n/);
  });

  it('are left out if they are from before a restore, even where only a value differs', async () => {
    const { home, bare, run, cluster, backups } = await start();
    await cluster.put('/k', 'two');
    await cluster.save(join(home, 'two.db'));
    await cluster.put('/k', 'old');
    await cluster.backUp(backups);
    const restored = await startMember(await restoreAs(cluster, join(home, 'two.db')));
    await restored.client.kv.compact({ revision: await restored.put('/k', 'new') });
    await output(bare(`context set prod ${restored.endpoints}`));
    const { stdout, stderr } = await run('history /k');
    expect(stderr).toContain('are not one history: they disagree about /k');
    expect(stdout).not.toContain('old');
  });

  it('leave no span whole if the only one turns out to be damaged', async () => {
    const { run, cluster, backups, files } = await start();
    await cluster.put('/app/k', 'two');
    await cluster.follow(backups, async (stored) => stored(await cluster.put('/other', '')));
    await cluster.client.kv.compact({ revision: 3, physical: true });
    expect(await output(run('history /none --prefix'))).toBe('no changes up to revision 3\n');
    await writeFile((await files('.db.zst'))[0] ?? '', 'damaged');
    expect(await output(run('history /app/ --prefix'), 7)).toBe(
      'no change is known up to revision 3; those before revision 4 are compacted\n',
    );
  });

  it('stop a revert if they lose the value that selects an object', async () => {
    const { run, cluster, backups, files } = await start();
    const put = (path: string, kind: string, metadata: object) =>
      cluster.put(`/registry/${path}`, JSON.stringify({ apiVersion: 'v1', kind, metadata }));
    const label = (name: string, app: string) =>
      put(`configmaps/shop/${name}`, 'ConfigMap', {
        name,
        namespace: 'shop',
        uid: name,
        labels: { app },
      });
    await put('namespaces/shop', 'Namespace', { name: 'shop' });
    await label('a', 'web');
    await label('b', 'web');
    await cluster.follow(backups, async (stored) => stored(await label('a', 'other')));
    await cluster.client.kv.compact({ revision: 5, physical: true });
    await cluster.put('/other', '');
    await label('b', 'other');
    const line = 'revert --rev=5,7 --selector=app=web';
    expect(await output(run(`${line} --dry-run`))).toContain('2 keys would be taken back');
    await writeFile((await files('.db.zst'))[0] ?? '', 'damaged');
    await output(run(`${line} --yes`), 1);
    expect((await cluster.client.kv.range({ key: '/' })).header?.revision).toBe(7);
  });

  it('know of no change after their end, or in a gap', async () => {
    const { run, cluster, backups, store } = await start();
    await store('two');
    await cluster.put('/short', '');
    await cluster.del('/short');
    await cluster.del('/k');
    await cluster.compact();
    expect(
      await output(run(`history --since=${new Date().toISOString()} --from=${backups}`), 7),
    ).toContain('no change is known');
    expect(await output(run('history /k --start-rev=3'), 7)).toContain(
      'was deleted within revisions 4 to 7\nno change is known',
    );
    expect((await run('revert /short --yes')).stderr).toContain(
      'the history has a gap at revisions 4 to 7',
    );
  });

  it('are not joined with a file from before a restore that fits the cluster', async () => {
    const { home, run, bare, cluster, backups } = await start();
    await cluster.put('/k', 'two');
    await cluster.save(join(home, 'two.db'));
    await cluster.put('/k', 'old');
    await cluster.save(join(home, 'old.db'));
    const restored = await startMember(await restoreAs(cluster, join(home, 'two.db')));
    await restored.put('/k', 'new');
    // The new log outgrows the old one, and no value of revision 3 is left.
    for (let left = 10; left > 0; left--) await restored.del('/none');
    const revision = await restored.put('/k', 'later');
    await restored.backUp(backups);
    await restored.client.kv.compact({ revision });
    await output(bare(`context set prod ${restored.endpoints}`));
    const revert = (file: string) =>
      run(`revert --rev=4 --yes --from=${home}/${file} --from=${backups}`);
    expect((await revert('old.db')).stderr).toContain('are not one history: they disagree');
    expect((await run(`revert --rev=4 --yes --from=${home}/old.db`)).exitCode).toBe(1);
    await output(revert('two.db'));
    expect(await output(run('get /k'))).toBe('/k\nnew\n');
  });

  it('serve a user who may read only some keys', async () => {
    const { run, cluster, store } = await start();
    await store('two');
    await store('four');
    const { auth } = cluster.client;
    for (const name of ['root', 'app']) {
      await auth.roleAdd(name);
      await auth.userAdd({ name, password: 'secret' });
      await auth.userGrantRole(name, name);
    }
    const perm = { permType: 2, key: Buffer.from('/k'), rangeEnd: Buffer.from('/l') } as const;
    await auth.roleGrantPermission('app', perm);
    await auth.enable();
    await output(run('revert /k --rev=4 --yes --user=app:secret'));
    expect(await output(run('get /k --user=app:secret'))).toBe('/k\ntwo\n');
  });

  it('can be written by hand and removed, and have no credentials', async () => {
    const { home, bare, run, cluster, store } = await start();
    await store('two');
    await store('four');
    const file = join(home, 'etcdkit', 'contexts.yaml');
    const endpoints = cluster.endpoints.slice(2).replace('=', ': ');
    await writeFile(file, `contexts:\n  prod:\n    ${endpoints}\n    backups: ../back,ups\n`);
    expect(await output(run('get /k --rev=2'))).toBe('/k\ntwo\n');
    await output(bare('context set prod --backups=s3://me:secret@bucket'), 128);
    await output(bare('context set prod --backups='));
    expect(await readFile(file, 'utf8')).not.toContain('backups');
  });
});

it('snapshots of two clusters are not joined, even if their keys would fit', async () => {
  const { home, run } = await workplace();
  for (const [name, cluster] of Object.entries({
    a: await startMember(),
    b: await startMember(undefined, ['--initial-cluster-token=other']),
  })) {
    await cluster.put('/k', 'same');
    await cluster.save(join(home, `${name}1.db`));
    await cluster.put('/k', name);
    await cluster.compact();
    await cluster.save(join(home, `${name}2.db`));
  }
  const joined = (other: string) => run(`history /k --from=${home}/a1.db --from=${home}/${other}`);
  expect((await joined('b2.db')).stderr).toContain('they have no member in common');
  expect(await output(joined('a2.db'), 7)).toContain('+a\n');
});

it('an open history follows the compactions and the new backups of its cluster', async () => {
  const { cluster, backups, store } = await start();
  await store('two');
  await cluster.put('/k', 'four');
  const source = await openSource([cluster.endpoints.replace('--endpoints=', ''), backups], {
    prefix: '/k',
  });
  onTestFinished(() => source.close());
  await store('five');
  const values: string[] = [];
  for await (const { value } of source.keys()) values.push(`${value}`);
  for await (const { after } of history(source)) values.push(`${after?.value}`);
  expect(values).toEqual(['four', 'two', 'four']);
});

it('values that do not fit into memory come back whole', async () => {
  const { run, cluster, store } = await start();
  const values = Array.from({ length: 12 }, (_, at) => `${at},`.repeat(400_000));
  for (const value of values) await cluster.put('/large', value);
  await store('last');
  const lines = (await output(run('history /large -w=jsonl'))).trim().split('\n').slice(0, -1);
  expect(lines.map((line) => values.indexOf(JSON.parse(line).value))).toEqual([...values.keys()]);
});

describe('get', () => {
  it('answers from a snapshot as the cluster did', async () => {
    const { home, run, cluster } = await start();
    for (const [key, value] of ['b3', 'a2', 'c1', 'd5', 'b4'])
      await cluster.put(`/${key}`, `${value}`);
    await cluster.save(join(home, 'file'));
    for (const words of [
      '/a',
      '/a /c --rev=4',
      '/b --from-key --limit=2',
      '/ --prefix --order=DESCEND --limit=1',
      '/ --prefix --sort-by=VALUE --keys-only',
      '/ --prefix --sort-by=MODIFY --order=DESCEND --max-create-rev=4 --limit=2',
    ]) {
      const answer = async (more = '') => {
        const { header, ...rest } = JSON.parse(await output(run(`get ${words} -w=json${more}`)));
        return { ...rest, revision: header.revision };
      };
      expect(await answer(` --from=${home}/file`), words).toEqual(await answer());
    }
  });

  it('refuses a source as the end of its range, except as etcdctl', async () => {
    const { home, run, cluster, backups, store } = await start();
    await store('before');
    await cluster.save(join(home, 'file'));
    await cluster.put('/k', 'after');
    for (const source of [join(home, 'file'), backups]) {
      const advice = /etcdkit get .*(--from .*)/.exec((await run(`get /k ${source}`)).stderr)?.[1];
      expect(await output(run(`get /k ${advice?.replaceAll("'", '')}`))).toBe('/k\nbefore\n');
      expect((await runCommand(Get, ['/k', source, cluster.endpoints])).stderr).toBe('');
    }
    for (const end of ['/l', home]) expect((await run(`get /k ${end}`)).stderr).toBe('');
  });
});
