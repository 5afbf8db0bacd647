/** Commands for a cluster succeed only if they have done what was asked. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { stored } from '../../commands/kubernetes/support.js';
import { run, succeed } from '../../safety/support.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';

describe.skipIf(!hasRealEtcd)('in a script', () => {
  let etcd: RealEtcd;
  let at: string;

  beforeAll(async () => {
    etcd = await startRealEtcd({ flags: ['--unsafe-no-fsync'] });
    at = `--endpoints=${etcd.endpoint}`;
  });
  afterAll(() => etcd.stop());

  it.each(['defrag --min-free=0%', 'recover-space'])(
    'maintain %s fails without --yes or --dry-run',
    async (command) => {
      await succeed(`put /k 1 ${at}`);
      const line = `maintain ${command} ${at}`;
      expect(await run(line)).toMatchObject({
        exitCode: 1,
        stdout: expect.stringContaining('Plan:'),
        stderr: expect.stringMatching(/nothing was changed\n--yes .* --dry-run/),
      });
      const asJson = await run(`${line} -w json`);
      expect([asJson.exitCode, Object.keys(JSON.parse(asJson.stdout))]).toEqual([1, ['plan']]);
      expect(await succeed(`${line} --dry-run`)).toContain('Plan:');
      await succeed(`get /k --rev 1 ${at}`);
      expect(await succeed(`${line} --yes`)).toContain('Done:');
    },
  );

  it('maintain defrag needs no --yes if there is nothing to do', async () => {
    expect(await succeed(`maintain defrag --min-free=100% ${at}`)).toContain('No member has');
  });

  it.each([
    'doctor --skip dta',
    'doctor --since whenever',
    'doctor --bundel x',
    'doctor -w table',
    'doctor no/such/directory',
    'auth can-i app reed /a',
    'auth can-i app read',
    'auth can-i app read /a /b /c',
    'auth can-i app read /a --prefx',
    'auth can-i app read /a -w jsno',
    'conformance --area nonsense',
    'conformance surplus',
    'conformance -w jsno',
    'endpoint health --clutser',
    'endpoint health other.invalid:2379',
    'endpoint status other.invalid:2379',
    'defrag other.invalid:2379',
    'check perf l',
    'endpoint health --command-timeout soon',
    'endpoint health -w jsno',
    'cert inspect',
    'cert inspect a b',
    'cert inspect --nonsense a',
    'check perf --load huge',
    'check perf --laod s',
    'verify --nonsense a',
    'verify a -w jsno',
  ])('the mistake in "%s" does not exit as an answer', async (words) => {
    const { exitCode, stderr } = await run(`${words} ${at}`);
    expect(exitCode, stderr).toBe(/ -w | --load /.test(words) ? 4 : 128);
  });

  it('etcdctl ignores an argument of endpoint health, as the real one does', async () => {
    expect((await runLine('etcdctl', ['endpoint', 'health', 'x', at])).exitCode).toBe(0);
  });

  it('wait takes a final "/" as a prefix, and any other key as that key', async () => {
    const codeOf = async (words: string) => (await run(`wait ${words} --timeout 0 ${at}`)).exitCode;
    await succeed(`put /workers/1 up ${at}`);
    expect(await codeOf('/workers/ --gone')).toBe(124);
    expect(await codeOf('/workers/')).toBe(0);
    expect(await codeOf('/workers --gone')).toBe(0);
    expect(await codeOf('/workers/ --value up')).toBe(124);
    await succeed(`del /workers/1 ${at}`);
    expect(await codeOf('/workers/ --gone')).toBe(0);
  });

  it('manifests writes nothing until a flag decides about the selected Secrets', async () => {
    const root = await tempDir();
    for (const name of ['shop/a', 'blog/a'])
      etcd.ctl(['put', `/registry/configmaps/${name}`, stored('ConfigMap', name)]);
    etcd.ctl(['put', '/registry/secrets/shop/db', stored('Secret', 'shop/db')]);
    await succeed(`manifests -n blog --to ${root}/blog ${at}`);

    for (const [choice, hasSecret] of [true, false].entries()) {
      const directory = join(root, `shop-${choice}`);
      const { exitCode, stderr } = await run(`manifests -n shop --to ${directory} ${at}`);
      expect([exitCode, existsSync(directory)], stderr).toEqual([7, false]);
      await succeed([...stderr.matchAll(/^ {2}etcdkit (.*)$/gm)][choice]?.[1] ?? '');
      expect(existsSync(join(directory, '3-namespaces/shop/2-secrets/db.yaml'))).toBe(hasSecret);
    }
  });
});
