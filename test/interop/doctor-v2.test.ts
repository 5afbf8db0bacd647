import { spawnSync } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import Doctor from '../../src/commands/doctor.js';
import { type RealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { realRelease } from '../support/real-programs.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';

const [release, next] = [realRelease(5), realRelease(6)];

async function v2(
  { endpoint }: RealEtcd,
  method: string,
  path: string,
  body?: object,
): Promise<void> {
  const response = await fetch(`http://${endpoint}/v2/${path}`, {
    method,
    body: body ? JSON.stringify(body) : null,
  });
  expect(response.ok, await response.text()).toBe(true);
}

it.skipIf(!release || !next)(
  'doctor names the v2 data that etcdutl detects, and its advice lets 3.6 start',
  async () => {
    const root = await tempDir();
    const [dataDir, bundle] = [join(root, 'data'), join(root, 'bundle.json')];
    /** Runs the member, stops it, and returns what the doctor says. */
    const after = async (flag: string, work?: (server: RealEtcd) => Promise<void>) => {
      const server = await startRealEtcd({ release, dataDir, flags: [flag] });
      try {
        await work?.(server);
      } finally {
        await server.terminate();
      }
      const { stdout, exitCode } = await runCommand(Doctor, [dataDir], { program: 'etcdkit' });
      const check = spawnSync(release?.filesProgram ?? '', [
        'check',
        'v2store',
        '--data-dir',
        dataDir,
      ]);
      expect([exitCode, stdout.includes('etcd 3.6')], stdout).toEqual([0, check.status !== 0]);
      return stdout.replace(/\s+/g, ' ');
    };

    expect(await after('--enable-v2=false')).not.toContain('3.6');
    // With this flag, the check of its health is a v2 read.
    expect(await after('--enable-v2')).toMatch(/v2 request.*without --enable-v2/);
    const logged = await after('--enable-v2', async (server) => {
      await v2(server, 'PUT', 'keys/flannel/config?value=hidden');
      await v2(server, 'PUT', 'keys/_ignored?value=1');
      await v2(server, 'PUT', 'keys/empty?dir=true');
      await v2(server, 'PUT', 'auth/users/alice', { user: 'alice', password: 'hidden' });
    });
    expect(logged).toMatch(/v2 requests.*\/flannel\/config.*user alice/);
    const stored = await after('--snapshot-count=1');
    expect(stored).toMatch(
      /\/empty\/, \/flannel\/config, user alice.*--enable-v2.*--snapshot-count=1/,
    );
    expect(logged + stored).not.toContain('hidden');
    await runCommand(Doctor, [dataDir, `--bundle=${bundle}`], { program: 'etcdkit' });
    expect(await readFile(bundle, 'utf8')).not.toMatch(/flannel|alice/);

    const deleted = await after('--enable-v2', async (server) => {
      for (const path of ['keys/flannel?recursive=true', 'keys/empty?dir=true', 'auth/users/alice'])
        await v2(server, 'DELETE', path);
    });
    expect(deleted).toContain('etcd 3.6');
    expect(await after('--snapshot-count=1')).not.toContain('etcd 3.6');
    const upgraded = await startRealEtcd({ release: next, dataDir });
    onTestFinished(() => upgraded.stop());
  },
);
