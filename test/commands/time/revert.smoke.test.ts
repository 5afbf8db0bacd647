import { describe, expect, it, vi } from 'vitest';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import { ALL_KEYS } from '../../../src/tools/sources/source.js';
import { planRevert } from '../../../src/tools/write/revert-plan.js';
import { server } from '../../tools/cluster/mirror/scene.js';
import { type Fields, Scene, TERMINATING } from '../kubernetes-restore/scene.js';
import { commandsFor, mark, output, undoOf } from './support.js';

describe('revert of keys', () => {
  async function scene() {
    const etcd = await server();
    await etcd.change('a/1=old', 'a/2=old', 'b=old');
    const since = await mark();
    await etcd.change('a/1=bad', 'a/2', 'a/3=bad', 'b=new');
    return { ...etcd, since, run: commandsFor(etcd.endpoint) };
  }
  const BAD = ['a/1=bad', 'a/3=bad', 'b=new'];

  it('shows the plan, asks, and prints a command that undoes it', async () => {
    const { run, since, contents } = await scene();
    const line = `revert a/ --since=${since}`;
    const unasked = await run(line);
    expect(unasked.stdout).toBe(
      'Taking back the changes of revisions 5 to 8:\n~ "a/1" bad -> old\n+ "a/2" comes back\n- "a/3" is deleted\n',
    );
    expect(unasked).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/^Taking revision 4 .*--yes/s),
    });
    await output(run(line, { stdin: 'n\n', errorIsTerminal: true }), 1);
    expect(await contents('')).toEqual(BAD);
    const done = await output(run(line, { stdin: 'y\n', errorIsTerminal: true }));
    expect(await contents('')).toEqual(['a/1=old', 'a/2=old', 'b=new']);
    await output(run(`${undoOf(done)} --yes`));
    expect(await contents('')).toEqual(BAD);
  });

  it('keeps a key that has changed again, unless it has its content back', async () => {
    const { run, change, contents } = await scene();
    await change('a/1=later', 'a/3=other', 'a/3=bad');
    const result = await run('revert --rev=5,7 --yes -w=json');
    expect(result).toMatchObject({
      exitCode: 7,
      stderr: expect.stringContaining('! "a/1" was changed again at revision 9'),
    });
    expect(JSON.parse(result.stdout)).toMatchObject({ complete: false, written: 0, conflicts: 1 });
    await output(run('revert --rev=5,7 --yes --keep-existing'));
    expect(await contents()).toEqual(['a/1=later']);
    await output(run('revert --rev=5 --overwrite --yes'));
    expect(await contents()).toEqual(['a/1=old']);
  });

  it('keeps what is written while it asks, even with --overwrite', async () => {
    const { run, change, contents } = await scene();
    await change('a/2=old');
    async function* answer() {
      await change('a/1=meanwhile', 'a/2=meanwhile');
      yield 'y\n';
    }
    const options = { typed: answer(), errorIsTerminal: true };
    const result = await run('revert --rev=5..7 --overwrite', options);
    expect(await contents()).toEqual(['a/1=meanwhile', 'a/2=meanwhile']);
    expect(result).toMatchObject({
      exitCode: 7,
      stderr: expect.stringContaining('! "a/2" was changed again at revision 11'),
    });
  });

  it.each([
    ['revert --since=1h', 128, 'needs a prefix'],
    ['revert  --since=1h', 128, 'must not be empty'],
    ['revert --all-keys', 128, 'needs --rev'],
    ['revert --rev=7..5', 128, '--rev must be'],
    ['revert --rev=5 --since=1h', 128, 'mutually exclusive'],
    ['revert --rev=99', 1, 'does not exist yet'],
    ['revert typo/ --since=1h', 1, 'there are no changes of these keys'],
  ])('refuses "%s"', async (line, exitCode, text) => {
    const { run, contents } = await scene();
    expect(await run(`${line} --yes`)).toMatchObject({
      exitCode,
      stderr: expect.stringContaining(text),
    });
    expect(await contents('')).toEqual(BAD);
  });
});

describe('Kubernetes objects', () => {
  const annotations = {
    'meta.helm.sh/release-name': 'web',
    'meta.helm.sh/release-namespace': 'shop',
  };
  const OF_WEB: Fields = { metadata: { annotations, labels: { app: 'web', tier: 'front' } } };
  const RECORD = 'secrets/shop/sh.helm.release.v1.web.v1';
  const record = (status: string): Fields => ({ metadata: { labels: { status } } });
  const RELEASE = {
    'clusterroles/web': OF_WEB,
    'deployments/shop/web': OF_WEB,
    'replicasets/shop/web-1': { owners: ['deployments/shop/web'] },
    [RECORD]: record('deployed'),
  };

  async function scene() {
    const site = await Scene.start();
    await site.put({ ...RELEASE, 'configmaps/shop/db': { metadata: { labels: { app: 'db' } } } });
    const run = commandsFor(site.endpoint);
    const paths = async () =>
      [...(await site.revisions()).keys()].filter((path) => !path.startsWith('namespaces'));
    return { site, run, paths };
  }

  it.each([
    ['-l=app=web', 'clusterroles/web deployments/shop/web'],
    ['-l=app,tier!=front', 'configmaps/shop/db'],
    ['-l=app==web -n=shop', 'deployments/shop/web'],
    ['--release=web -n=shop', `clusterroles/web deployments/shop/web ${RECORD}`],
    ['--release=web -n=other', ''],
    ['--kind=deploy,cm --limit=1', 'configmaps/shop/db'],
  ])('are selected by get %s', async (flags, expected) => {
    const text = await output((await scene()).run(`get ${flags} --keys-only`));
    expect(text.replaceAll('/registry/', '').split(/\s+/).join(' ').trim()).toBe(expected);
  });

  it('are selected by the labels that they have or had in history and diff', async () => {
    const { site, run } = await scene();
    const before = await site.revision();
    await site.put({ 'deployments/shop/web': {}, 'configmaps/shop/db': {} });
    expect(await output(run(`history -l=app=web --start-rev=${before + 1} --summary`))).toMatch(
      /^revision \d+ \S+shop\/web: .*\n1 change /,
    );
    expect(await output(run(`diff ${before} -l=app=web --summary`), 1)).toContain(
      '0 removed, 1 changed',
    );
    expect((await run('history -l=app=wbe')).stderr).toContain('matches --selector app=wbe');
    expect(await run('get -l=app>1')).toMatchObject({ exitCode: 128 });
  });

  it('whose labels are encrypted make the result incomplete', async () => {
    const { site, run } = await scene();
    const revision = await site.put({
      'secrets/shop/key': `k8s:enc:aescbc:v1:key1:${'x'.repeat(32)}`,
    });
    const stderr = expect.stringContaining(
      'may belong to the selection: /registry/secrets/shop/key',
    );
    expect(await run('get -l=app=web')).toMatchObject({ exitCode: 7, stderr });
    expect(await run(`revert -l=app=web --rev=${revision} --yes`)).toMatchObject({
      exitCode: 7,
      stderr,
    });
  });

  it.each(['revert --yes', 'undelete'])(
    'of an uninstalled release come back with %s',
    async (command) => {
      const { site, run, paths } = await scene();
      const before = await paths();
      await site.put({ [RECORD]: record('uninstalling') });
      await site.delete('configmaps/shop/db', ...Object.keys(RELEASE));
      expect(await output(run('history --since=1h'))).toContain(
        'etcdkit revert --release=web --namespace=shop',
      );
      await output(run(`${command} --release=web --settle=0`));
      expect(await paths()).toEqual(before.filter((path) => path !== 'configmaps/shop/db'));
      expect(await site.value(RECORD)).toContain('deployed');
    },
  );

  it('are reset in spite of later statuses, and deleted unless Kubernetes has to clean up', async () => {
    const { site, run, paths } = await scene();
    const [before, start] = [await paths(), (await site.revision()) + 1];
    const bad = { ...OF_WEB, spec: { image: 'bad' } };
    const end = await site.put({
      'deployments/shop/web': bad,
      'configmaps/shop/a': {},
      'configmaps/shop/b': {},
      'persistentvolumeclaims/shop/data': { metadata: { finalizers: ['protection'] } },
      'leases/shop/leader': {},
    });
    await site.put({ 'deployments/shop/web': { ...bad, status: { ready: 0 } } });
    const { stdout, stderr, exitCode } = await run(
      `revert --rev=${start}..${end} --yes --settle=0`,
    );
    expect([exitCode, stderr]).toEqual([
      7,
      expect.stringContaining('kubectl delete persistentvolumeclaims data -n shop'),
    ]);
    expect(stdout).toContain('spec.image: bad -> (none)');
    expect(await paths()).toEqual(
      [...before, 'leases/shop/leader', 'persistentvolumeclaims/shop/data'].sort(),
    );
    // The Deployment, and each ConfigMap in a revision of its own.
    expect(await site.revision()).toBe(end + 4);
    await output(run(`${undoOf(stdout)} --yes --settle=0`));
    expect([
      await site.value('deployments/shop/web'),
      await site.value('configmaps/shop/b'),
    ]).toEqual([expect.stringContaining('bad'), expect.any(String)]);
  });

  it('of a named registry get an undo that names it too', async () => {
    const { site, run } = await scene();
    const revision = await site.put({ 'deployments/shop/web': { spec: { image: 'bad' } } });
    const flags = '--yes --settle=0';
    const done = await output(run(`revert --rev=${revision} --registry-prefix=/registry ${flags}`));
    expect(undoOf(done)).toContain('--registry-prefix=/registry');
    await output(run(`${undoOf(done)} ${flags}`));
    expect(await site.value('deployments/shop/web')).toContain('bad');
  });

  it('that change while the plan is made are not overwritten, unless only in their status', async () => {
    const { site } = await scene();
    const [path, bad] = ['deployments/shop/web', { spec: { image: 'bad' } }];
    const revision = await site.put({ [path]: bad });
    const planDuring = async (change: () => Promise<unknown>) => {
      const source = new ClusterSource({ client: site.client, name: 'the cluster' });
      const revisions = await source.revisions();
      await change();
      vi.spyOn(source, 'revisions').mockResolvedValueOnce(revisions);
      const runs = [{ first: revision, last: revision }];
      const chosen = { source, runs, range: ALL_KEYS, decoding: {} };
      return planRevert({ ...chosen, into: source, nowMillis: Date.now() });
    };
    const plan = await planDuring(() => site.put({ [path]: { ...bad, status: { ready: 0 } } }));
    expect(plan.objects.restore?.writes.size).toBe(1);
    const message = 'has changed while the plan was made';
    const fixed = { [path]: { spec: { image: 'fixed' } } };
    await expect(planDuring(() => site.put(fixed))).rejects.toThrow(message);
    await site.put({ [path]: bad });
    await expect(planDuring(() => site.delete(path))).rejects.toThrow(message);
  });

  it('that a controller has created after an earlier deletion come back with undelete --since', async () => {
    const { site, run } = await scene();
    const since = await mark();
    await site.delete('configmaps/shop/db');
    const owner = { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web', controller: true };
    const ownerReferences = [{ ...owner, uid: 'uid:deployments/shop/web' }];
    await site.put({ 'configmaps/shop/made': { metadata: { ownerReferences } } });
    const made = await site.value('configmaps/shop/made');
    await site.delete('configmaps/shop/made');
    await output(run(`undelete -n=shop --since=${since} --settle=0`));
    expect(await site.value('configmaps/shop/made')).toBe(made);
    expect(await site.value('configmaps/shop/db')).toBeDefined();
  });

  it('of a namespace come back with the revision that began its deletion', async () => {
    const { site, run, paths } = await scene();
    const [before, revision] = [await paths(), (await site.revision()) + 1];
    await site.deleteNamespace();
    await output(run(`revert --rev=${revision} --yes --settle=0`));
    expect(await paths()).toEqual(before);
    expect(await site.value('namespaces/shop')).not.toContain(
      TERMINATING.metadata.deletionTimestamp,
    );
  });
});
