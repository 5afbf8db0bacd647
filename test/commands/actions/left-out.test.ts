import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { tellLeftOut } from '../../../src/cli/write/left-out.js';
import { CallError, canceledError } from '../../../src/client/errors.js';
import Manifests from '../../../src/commands/manifests.js';
import { GrpcCode } from '../../../src/protocol/proto/errors.js';
import { runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { lineFor } from '../../tools/write/site.js';
import { configFlag, encrypted, stored } from '../kubernetes/support.js';
import { startMember, workplace } from '../past/support.js';
import { movableClock, ONLY_ORIGIN, output } from '../time/support.js';
import { by, ON_TERMINAL, PERSON, startScene, upgraded } from './support.js';

const adviceIn = (stderr: string): string =>
  `${/^to include it: (.*)$/m.exec(stderr)?.[1]} --yes --settle=0`;

describe('a selection that has only a part of an action', () => {
  it('is carried out as it is, and the printed command takes back the rest', async () => {
    const { scene, pause, run } = await startScene();
    const first = await upgraded(scene, pause);
    const { exitCode, stderr } = await run(`revert -n=shop --start-rev=${first} --yes --settle=0`);
    expect([exitCode, stderr]).toEqual([
      0,
      expect.stringMatching(/helm upgrade web.*\n {2}~ clusterrole\/web /),
    ]);
    expect(await scene.value('deployments/shop/web')).toContain('shop:1');
    expect(await scene.value('clusterroles/web')).toContain('delete');
    expect(await run(adviceIn(stderr))).toMatchObject({ exitCode: 0, stderr: ONLY_ORIGIN });
    expect(await scene.value('clusterroles/web')).not.toContain('delete');
    expect(
      (await run(`revert --name=web --kind=deploy --rev=${first + 1} --dry-run`)).stderr,
    ).toEqual(ONLY_ORIGIN);
  });

  it.each([
    ['y\ny\n', false],
    ['n\ny\n', true],
  ])('is completed on a terminal only if the user agrees: %j', async (stdin, isLeft) => {
    const { scene, pause, run } = await startScene();
    const first = await upgraded(scene, pause);
    await scene.put({ 'configmaps/other/later': by('me') });
    await output(run(`revert -n=shop --start-rev=${first} --settle=0`, { ...PERSON, stdin }));
    expect((await scene.value('clusterroles/web'))?.includes('delete')).toBe(isLeft);
    expect(await scene.value('deployments/shop/web')).toContain('shop:1');
    expect(await scene.value('configmaps/other/later')).toBeDefined();
  });

  describe('of "kubectl delete -f"', () => {
    async function deleted() {
      const started = await startScene();
      const { scene, pause } = started;
      await scene.put({ 'configmaps/shop/old': {}, 'configmaps/shop/a': {}, 'secrets/shop/b': {} });
      pause();
      await scene.delete('configmaps/shop/old');
      pause();
      await scene.delete('configmaps/shop/a');
      await scene.deleteNamespace();
      pause();
      const paths = async () =>
        [...(await scene.revisions()).keys()].filter((path) => path.includes('shop'));
      return { ...started, paths };
    }
    const WHOLE = ['configmaps/shop/a', 'namespaces/shop', 'secrets/shop/b'];

    it('names what went just before the namespace, and nothing from earlier', async () => {
      const { run, paths } = await deleted();
      const { exitCode, stderr } = await run('undelete -n=shop --settle=0');
      expect([exitCode, stderr.match(/^ {2}.*/gm)]).toEqual([0, ['  - configmap/a in shop']]);
      await output(run(adviceIn(stderr)));
      expect(await paths()).toEqual(WHOLE);
    });

    it.each([
      [PERSON, WHOLE],
      [{ ...PERSON, inIsTerminal: false }, WHOLE.slice(1)],
    ])('offers that to a person, and reads no input of a script: %j', async (streams, expected) => {
      const { run, paths } = await deleted();
      const result = await run('undelete -n=shop --settle=0', { ...streams, stdin: 'y\n' });
      expect([result.exitCode, await paths()], result.stdout + result.stderr).toEqual([
        0,
        expected,
      ]);
    });
  });

  it.each(['undelete /app/3', 'undelete /app/3 --rev=REV', 'revert /app/3 --yes'])(
    'of a script that deleted ten keys is named by %s',
    async (line) => {
      const { scene, pause, run } = await startScene();
      const keys = Array.from({ length: 10 }, (_, index) => `/app/${index}`);
      // The deletion of a key that was only created could be the work of an earlier revert.
      await scene.client.put('/app/3', 'first');
      for (const key of keys) await scene.client.put(key, 'value');
      const revision = await scene.revision();
      pause();
      for (const key of keys) await scene.client.delete(key);
      const { stderr } = await run(line.replace('REV', `${revision}`));
      expect(stderr.match(/(?<=^ {2}- ).*/gm)).toEqual(keys.filter((key) => key !== '/app/3'));
      expect(await scene.client.list('/app/')).toHaveLength(1);
      await output(run(adviceIn(stderr)));
      expect(await scene.client.list('/app/')).toHaveLength(10);
    },
  );
});

it('a time-out in the search for left-out parts does not fail the write before it', async () => {
  const lines: string[] = [];
  const tell = (error: Error) =>
    tellLeftOut(
      { coverage: () => Promise.reject(error) } as never,
      { terminal: { error: (line: string) => lines.push(line) } } as never,
    );
  await tell(new CallError(GrpcCode.DeadlineExceeded, 'context deadline exceeded'));
  expect(lines).toEqual([expect.stringMatching(/^Warning: it is not known.*deadline exceeded/)]);
  await expect(tell(canceledError())).rejects.toThrow('context canceled');
});

describe('an object that is named as for kubectl', () => {
  it('loses its last change in three lines, and comes back after its deletion', async () => {
    const { scene, pause, run } = await startScene();
    for (const image of ['a', 'b', 'c']) {
      await scene.put({ 'deployments/shop/web': by('kubectl-set', { spec: { image } }) });
      pause();
    }
    await scene.put({ 'deployments/shop/web': { spec: { image: 'c' }, status: { ready: 1 } } });
    await scene.put({
      'deployments/other/web': {},
      'configmaps/shop/web': {},
      'clusterroles/web': {},
    });
    const screen = await output(run('revert -n=shop deployment/web --yes --settle=0', ON_TERMINAL));
    expect(screen.split('\n')).toEqual([
      '~ deployment/web image: c -> b',
      '1 key was taken back',
      expect.stringMatching(/^to undo this: /),
      '',
    ]);
    await scene.delete('deployments/shop/web');
    await output(run('undelete -n=shop deploy/web --settle=0'));
    expect(await output(run('get -n=shop deployments.apps/web'))).toContain('"b"');
    expect(await output(run('get -n=shop clusterrole/web --keys-only'))).toContain(
      'clusterroles/web',
    );
    expect(await run('revert -n=shop deployment/typo --yes')).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('shows no change of a selected object named typo'),
    });
    expect((await run('history -n=shop deployment/web --kind=cm')).exitCode).toBe(128);
  });

  it('is the only one that diff compares', async () => {
    const { scene, run } = await startScene();
    const paths = ['deployments/shop/web', 'deployments/shop/api', 'configmaps/shop/web'];
    const before = await scene.revision();
    await scene.put(Object.fromEntries(paths.map((path) => [path, {}])));
    const text = await output(run(`diff -n=shop deployment/web --rev=${before} --summary`), 1);
    expect(paths.filter((path) => text.includes(path))).toEqual(['deployments/shop/web']);
  });

  it('is the only one that manifests writes', async () => {
    const [member, directory] = [await startMember(), join(await tempDir(), 'files')];
    await member.client.put('/registry/namespaces/shop', stored('Namespace', 'shop'));
    for (const name of ['web', 'api'])
      await member.client.put(
        `/registry/configmaps/shop/${name}`,
        stored('ConfigMap', `shop/${name}`),
      );
    const argv = [member.endpoints, '-n=shop', 'configmap/web', `--to=${directory}`];
    await output(runCommand(Manifests, argv, { program: 'etcdkit' }));
    const files = (await readdir(directory, { recursive: true })).join();
    expect([files.includes('web'), files.includes('api')]).toEqual([true, false]);
  });

  it('is decrypted with the keys of the context', async () => {
    const [{ home, run }, member] = [await workplace(), await startMember()];
    await member.client.put('/registry/namespaces/shop', stored('Namespace', 'shop'));
    const secret = stored('Secret', 'shop/db', { type: 'readable' });
    await member.client.put('/registry/secrets/shop/db', encrypted(secret));
    await output(run(`context set prod ${member.endpoints} ${await configFlag(home)}`));
    expect(await output(run('get --context=prod -n=shop secret/db -w=k8s'))).toContain('readable');
  });
});

it.each([
  ['all keys', '/app/', ['/app/a', '/app/b']],
  ['one key', '/app/a', ['/app/a', '/app/b']],
])(
  "undelete finds in a follower's store the deletion of %s, and only once",
  async (_, deleted, keys) => {
    const pass = movableClock();
    const [{ run }, member, store] = [
      await workplace(),
      await startMember(),
      join(await tempDir(), 'store'),
    ];
    for (const key of ['/app/old', ...keys]) await member.client.put(key, 'value');
    await member.follow(store, async (stored) => {
      await stored((await member.client.kv.deleteRange({ key: '/app/old' })).header?.revision ?? 0);
      await pass(60_000);
      await member.client.put('/app/b', 'later');
      await member.client.kv.deleteRange({ key: deleted, rangeEnd: `${deleted}~` });
      const last = await member.put('/other', '');
      await stored(last);
      await member.client.kv.compact({ revision: last });
    });
    let line = `undelete /app/ --prefix --from=${store} ${member.endpoints}`;
    // One deleted key may be the last of a series that began with /app/old.
    if (deleted !== '/app/') {
      const { stderr } = await run(line);
      line = lineFor('restore only', stderr).replace('etcdkit ', '');
    }
    for (const _ of ['once', 'again']) {
      await output(run(line));
      expect((await member.client.list('/app/')).map(({ key }) => String(key))).toEqual(keys);
    }
  },
);
