import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { applyRestore, history, openSource, planRestore } from '../../../src/tools.js';
import { objectAt } from '../../commands/kubernetes-restore/scene.js';
import { describeReleases } from '../../support/describe-releases.js';
import { PATIENCE_MILLIS, PATIENT_FLAGS } from '../../support/patience.js';
import { type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';

/** Runs a line whose words need no quotes. */
async function run(etcd: RealEtcd, line: string, stdin = '') {
  const words = line
    .trim()
    .replace(/^etcdkit /, '')
    .split(' ');
  const flags = line.includes('--endpoints')
    ? []
    : [`--endpoints=${etcd.endpoint}`, ...PATIENT_FLAGS];
  const { exitCode, stdout, stderr } = await runLine('etcdkit', [...words, ...flags], { stdin });
  return { code: exitCode, stdout: `${stdout}`, stderr: `${stderr}` };
}

/** Makes changes such as `/a=1`, or `/a` for a deletion. Returns the last revision. */
function change(etcd: RealEtcd, ...changes: string[]): number {
  for (const each of changes) {
    const [key = '', value] = each.split('=');
    etcd.ctl(value === undefined ? ['del', key] : ['put', key, value]);
  }
  return JSON.parse(`${etcd.ctl(['get', 'x', '-w=json'])}`).header.revision;
}

function contents(etcd: RealEtcd, prefix: string): string[] {
  const text = `${etcd.ctl(['get', prefix, '--prefix'])}`;
  return [...text.matchAll(/(.*)\n(.*)\n/g)].map(([, key, value]) => `${key}=${value}`);
}

const printedLines = (stderr: string): string[] => stderr.match(/^ {2}etcdkit .*/gm) ?? [];

describeReleases('the commands that write keys', ['main'], (release) => {
  let etcd: RealEtcd;
  let other: RealEtcd;
  beforeAll(async () => {
    [etcd, other] = await Promise.all([startRealEtcd({ release }), startRealEtcd({ release })]);
  });
  afterAll(() => Promise.all([etcd.stop(), other.stop()]));

  async function snapshot(): Promise<string> {
    const file = join(await tempDir(), 'snapshot.db');
    etcd.ctl(['snapshot', 'save', file]);
    return file;
  }

  /** Each is called while the keys are as wanted, and returns the line that brings them back. */
  const WAYS: Record<string, (prefix: string) => Promise<[line: string, stdin?: string]>> = {
    import: async (prefix) => [
      'import -',
      (await run(etcd, `get ${prefix} --prefix -w=jsonl`)).stdout,
    ],
    undelete: async (prefix) => [`undelete ${prefix} --rev=${change(etcd)}`],
    revert: async (prefix) => [`revert ${prefix} --yes --rev=${change(etcd) + 1}`],
    restore: async (prefix) => [
      `backup restore ${await snapshot()} --prefix=${prefix} --to=${etcd.endpoint}`,
    ],
  };

  describe.each(Object.entries(WAYS))('%s', (name, way) => {
    it('writes nothing if a key is in conflict, until a flag decides', async () => {
      const at = `/conflict/${name}/`;
      change(etcd, `${at}a=good`, `${at}b=good`);
      const [line, stdin] = await way(at);
      etcd.ctl(['del', at, '--prefix']);
      const revision = change(etcd, `${at}b=other`);
      for (const flag of [' --dry-run', '']) {
        const { code, stderr } = await run(etcd, line + flag, stdin);
        expect([code, change(etcd)], stderr).toEqual([7, revision]);
        expect(stderr).toMatch(/in conflict: 1 key.*\nError: nothing w.*\n.*--keep-existing/);
      }
      expect((await run(etcd, `${line} --keep-existing --overwrite`, stdin)).code).toBe(128);
      expect(await run(etcd, `${line} --keep-existing`, stdin)).toMatchObject({ code: 0 });
      expect(contents(etcd, at)).toEqual([`${at}a=good`, `${at}b=other`]);
      expect(await run(etcd, `${line} --overwrite`, stdin)).toMatchObject({ code: 0 });
      expect(contents(etcd, at)).toEqual([`${at}a=good`, `${at}b=good`]);
      const done = change(etcd);
      expect([(await run(etcd, line, stdin)).code, change(etcd)]).toEqual([0, done]);
    });

    it('writes nothing if a lease is gone, until a flag decides', async () => {
      const at = `/lease/${name}/`;
      const lease = `${etcd.ctl(['lease', 'grant', '600'])}`.split(' ')[1] ?? '';
      etcd.ctl(['put', `${at}lock`, 'me', `--lease=${lease}`]);
      change(etcd, `${at}a=good`);
      const [line, stdin] = await way(at);
      etcd.ctl(['del', at, '--prefix']);
      etcd.ctl(['lease', 'revoke', lease]);
      expect([(await run(etcd, line, stdin)).code, contents(etcd, at)]).toEqual([7, []]);
      expect(await run(etcd, `${line} --skip-lost-leases`, stdin)).toMatchObject({ code: 0 });
      expect(contents(etcd, at)).toEqual([`${at}a=good`]);
      for (const _run of ['first', 'repeated'])
        expect(await run(etcd, `${line} --without-leases`, stdin)).toMatchObject({ code: 0 });
      expect(contents(etcd, at)).toEqual([`${at}a=good`, `${at}lock=me`]);
    });
  });

  it('import adds nothing to the log of the cluster when it refuses', async () => {
    change(etcd, '/log/a=old');
    const index = () =>
      JSON.parse(`${etcd.ctl(['endpoint', 'status', '-w=json'])}`)[0].Status.raftIndex;
    const before = index();
    expect((await run(etcd, 'import -', '{"/log/a": "new", "/log/b": "1"}')).code).toBe(7);
    expect(index()).toBe(before);
  });

  it('import refuses an input that is empty, cut off or ambiguous', async () => {
    const first = change(etcd);
    const last = change(etcd, '/cut/a=1', '/cut/b=2');
    const { stdout } = await run(etcd, `diff /cut/ --prefix --rev=${first} -w=jsonl`);
    const cut = stdout.slice(0, stdout.indexOf('\n') + 1);
    for (const input of [
      '',
      '\n',
      '[]',
      'key,value\n',
      cut,
      '{"key": "k", "value": "v", "port": "1"}',
    ])
      expect(await run(other, 'import -', input), input).toMatchObject({ code: 3 });
    expect(contents(other, '')).toEqual([]);

    const nothing = await run(etcd, `diff /cut/ --prefix --rev=${last} -w=jsonl`);
    for (const input of [nothing.stdout, `${etcd.ctl(['get', '/none', '-w=json'])}`, stdout])
      expect(await run(other, 'import -', input), input).toMatchObject({ code: 0 });
    expect(contents(other, '/cut/')).toEqual(['/cut/a=1', '/cut/b=2']);
  });

  it('undelete fails if nothing matches', async () => {
    change(etcd, '/miss/a=1', '/miss/b=2');
    const [file, deletion] = [await snapshot(), change(etcd, '/miss/a')];
    for (const line of [
      `/mis/ --from=${file}`,
      `/miss --from=${file}`,
      `/mis/ --rev=${deletion - 1}`,
    ])
      expect(await run(etcd, `undelete ${line}`), line).toMatchObject({ code: 1 });
    const { code, stderr } = await run(etcd, `undelete /miss/ --rev=${deletion}`);
    expect([code, stderr]).toEqual([1, expect.stringContaining(`--rev ${deletion - 1} restores`)]);

    // The state before the second of two deletions is the revision of the first.
    change(etcd, '/miss/b');
    for (const _run of ['first', 'repeated'])
      expect(await run(etcd, `undelete /miss/ --rev=${deletion}`)).toMatchObject({ code: 0 });
    expect(contents(etcd, '/miss/')).toEqual(['/miss/b=2']);
  });

  it('take a key for that key, and a prefix only if it is written as one', async () => {
    const first = change(etcd, '/users/1=ann', '/users/1=broken');
    change(etcd, '/users/10=bob');
    expect((await run(etcd, `revert /users/1 --start-rev=${first} --yes`)).code).toBe(0);
    expect(contents(etcd, '/users/')).toEqual(['/users/1=ann', '/users/10=bob']);

    const before = change(etcd);
    change(etcd, '/users/1', '/users/10');
    expect((await run(etcd, `undelete /users/1 --rev=${before}`)).code).toBe(0);
    expect(contents(etcd, '/users/')).toEqual(['/users/1=ann']);
    expect((await run(etcd, `undelete /users --rev=${before}`)).stderr).toContain('--prefix');
    expect((await run(etcd, `undelete /users --prefix --rev=${before}`)).code).toBe(0);
    expect((await run(etcd, 'cp /users/ /copies/')).code).toBe(0);
    expect(contents(etcd, '/copies/')).toEqual(['/copies/1=ann', '/copies/10=bob']);
  });

  it('mv refuses a new name that looks mistaken, with a line for each reading', async () => {
    const readings = async (line: string, ...keys: string[]): Promise<void> => {
      const revision = change(etcd, ...keys);
      const { code, stderr } = await run(etcd, line);
      expect([code, change(etcd), printedLines(stderr).length]).toEqual([128, revision, 2]);
      for (const printed of printedLines(stderr)) {
        expect(await run(etcd, printed), printed).toMatchObject({ code: 0 });
        change(etcd, ...keys);
      }
    };
    await readings(`mv /k ${other.endpoint}`, '/k=1');
    expect(contents(other, '/k')).toEqual(['/k=1']);
    expect(contents(etcd, other.endpoint)).toEqual([`${other.endpoint}=1`]);
    await readings('mv /m/ /n --prefix', '/m/k=1');
    expect(contents(etcd, '/n')).toEqual(['/n/k=1', '/nk=1']);
    expect((await run(etcd, 'mv /k user:123')).code).toBe(0);
    change(etcd, '/k=2');
    expect((await run(etcd, 'mv /k user:123')).code).toBe(7);
  });

  it('revert refuses a time that leaves a selected change in doubt, and no other', async () => {
    const put = (path: string, fields = {}) =>
      change(etcd, `/registry/${path}=${objectAt(path, fields)}`);
    const ago = (seconds: number) => new Date(now - 1000 * seconds).toISOString();
    const renew = (seconds: number) =>
      put('leases/kube-system/kube-scheduler', {
        apiVersion: 'coordination.k8s.io/v1',
        kind: 'Lease',
        spec: { holderIdentity: 'a', renewTime: ago(seconds) },
      });
    const now = Date.now();
    put('namespaces/shop');
    for (const seconds of [41, 40, 30]) renew(seconds);
    put('configmaps/shop/theirs');
    renew(20);
    put('configmaps/shop/ours');
    for (const seconds of [10, 0]) renew(seconds);
    const names = () =>
      contents(etcd, '/registry/configmaps/').map((each) => /\w+(?==)/.exec(each)?.[0]);

    const line = `revert -n shop --since=${ago(25)} --yes --settle=0s`;
    const { code, stderr } = await run(etcd, line);
    expect([code, names()], stderr).toEqual([128, ['ours', 'theirs']]);
    expect(await run(etcd, `${line} --name=ours --dry-run`)).toMatchObject({ code: 0 });
    const [certain = '', all = ''] = printedLines(stderr);
    expect([(await run(etcd, certain)).code, names()]).toEqual([0, ['theirs']]);
    expect([(await run(etcd, all)).code, names()]).toEqual([0, []]);
  });

  it('undelete refuses a time that leaves a deletion in doubt, and no other', async () => {
    const now = Date.now();
    const ago = (seconds: number) => new Date(now - 1000 * seconds).toISOString();
    const path = 'leases/kube-system/kube-scheduler';
    const renew = (seconds: number) => {
      const spec = { holderIdentity: 'a', renewTime: ago(seconds) };
      const lease = objectAt(path, { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', spec });
      own.ctl(['put', `/registry/${path}`, lease]);
    };
    const own = await startRealEtcd();
    onTestFinished(() => own.stop());
    for (const key of ['/app/theirs', '/app/ours']) own.ctl(['put', key, '1']);
    for (const seconds of [41, 40, 30]) renew(seconds);
    own.ctl(['del', '/app/theirs']);
    renew(20);
    own.ctl(['del', '/app/ours']);
    for (const seconds of [10, 0]) renew(seconds);

    const undelete = async (words: string) => {
      const { code } = await run(own, `undelete ${words} --since=${ago(25)}`);
      return [code, contents(own, '/app/')];
    };
    expect(await undelete('/app/')).toEqual([7, []]);
    expect(await undelete('/app/ours')).toEqual([0, ['/app/ours=1']]);
    const both = ['/app/ours=1', '/app/theirs=1'];
    expect(await undelete('/app/ --allow-incomplete')).toEqual([0, both]);
  });

  it('wal replay asks before it changes keys of the target, and only then', async () => {
    const source = await startRealEtcd({ release, flags: ['--initial-cluster-token=replayed'] });
    onTestFinished(() => source.stop());
    change(source, '/replay/db=test', '/replay/cache/x=1');
    source.ctl(['del', '/replay/cache/', '--prefix']);
    change(source, '/replay/end=1');
    await source.terminate();
    const replay = (target: RealEtcd, flag = '') =>
      run(target, `wal replay ${source.dataDir} --speed=max --to=${target.endpoint}${flag}`);

    const revision = change(etcd, '/replay/cache/cart=alive');
    for (const flag of [' --dry-run', '']) {
      const { code, stderr } = await replay(etcd, flag);
      expect([code, change(etcd)], stderr).toEqual([7, revision]);
      expect(stderr).toContain('/replay/cache/cart');
    }
    change(other, '/unrelated=1');
    for (const [target, flag] of [
      [etcd, ' --yes'],
      [other, ''],
    ] as const) {
      expect(await replay(target, flag)).toMatchObject({ code: 0 });
      expect(contents(target, '/replay/')).toEqual(['/replay/db=test', '/replay/end=1']);
    }
  });

  it('the exported tools throw for a key that is not restored, and for lost changes', async () => {
    const first = change(etcd, '/lib/a=1');
    change(etcd, '/lib/b=1');
    const file = await snapshot();
    etcd.ctl(['compaction', `${change(etcd, '/lib/a', '/lib/b=2')}`]);
    const cluster = { endpoints: [etcd.endpoint], callTimeoutMillis: PATIENCE_MILLIS };
    const from = await openSource(file, { prefix: '/lib/' });
    const into = await openSource(cluster, { prefix: '/lib/' });
    for (const source of [from, into]) onTestFinished(() => source.close());
    const kindOf = (kind: string) => ({ shortfalls: [{ kind }] });

    await expect(applyRestore(await planRestore(from, into))).rejects.toMatchObject(
      kindOf('conflict'),
    );
    expect(contents(etcd, '/lib/')).toEqual(['/lib/b=2']);
    const plan = await planRestore(from, into, { keepExisting: true });
    expect(await applyRestore(plan)).toEqual({ written: 1, notRestored: 1 });

    const read = async (options: Parameters<typeof history>[1]) => {
      for await (const _change of history(into, options));
    };
    await expect(read({ from: first })).rejects.toMatchObject(kindOf('lost-changes'));
    await read({ from: first, onGap: () => {} });
    await read({});
  });

  it('revert writes nothing from a directory without its WAL that ends at a gap', async () => {
    const old = await startRealEtcd({ release });
    change(old, '/stays=1', '/wal/a=1');
    await old.terminate();
    const copy = await tempDir();
    await cp(join(old.dataDir, 'member/snap'), join(copy, 'member/snap'), { recursive: true });
    const cluster = await startRealEtcd({ release, dataDir: old.dataDir, ports: old.ports });
    onTestFinished(() => cluster.stop());
    const first = change(cluster, '/wal/a=2');
    const last = change(cluster, '/wal/a=3');
    cluster.ctl(['compaction', `${last}`, '--physical']);
    const line = `revert --rev=${first}..${last} --from=${copy} --yes`;
    const { code, stderr } = await run(cluster, line);
    expect([code, change(cluster)], stderr).toEqual([7, last]);
    expect(await run(cluster, `${line} --allow-incomplete`)).toMatchObject({ code: 0 });
    expect(contents(cluster, '/wal/')).toEqual(['/wal/a=1']);
  });

  it('write nothing from a history with a gap, unless the gap is named or accepted', async () => {
    const cluster = await startRealEtcd({ release });
    onTestFinished(() => cluster.stop());
    change(cluster, '/gap/a=1', '/gap/b=1');
    const file = join(await tempDir(), 'snapshot.db');
    cluster.ctl(['snapshot', 'save', file]);
    const first = change(cluster, '/gap/a=2');
    const last = change(cluster, '/gap/a', '/gap/b=2', '/gap/b=3');
    cluster.ctl(['compaction', `${last}`, '--physical']);
    const line = (words: string) => run(cluster, `${words} --from=${file} --yes`);

    const { code, stderr } = await line('revert /gap/b');
    expect([code, change(cluster)], stderr).toEqual([7, last]);
    expect(stderr).toContain(`--rev ${first}..${last} reverts the gap`);
    expect(await line('revert /gap/b --allow-incomplete')).toMatchObject({ code: 0 });
    const whole = await line(`revert --rev=${first}..${last}`);
    expect(whole.code, whole.stderr).toBe(0);
    expect(contents(cluster, '/gap/')).toEqual(['/gap/a=1', '/gap/b=1']);
  });
});
