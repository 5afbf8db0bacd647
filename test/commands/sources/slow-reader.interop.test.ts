import { readdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { Readable } from 'node:stream';
import { describe, expect, it, onTestFinished } from 'vitest';
import { runCommandLine } from '../../../src/cli/program/main.js';
import { withClient } from '../../support/etcd-contents.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { sourceDispatcher } from '../../support/run-command.js';
import { useOwnTmpdir } from '../../support/temp-dir.js';

const KEYS = 150;
const VALUE = 'v'.repeat(50_000);

async function filledEtcd(): Promise<RealEtcd> {
  const etcd = await startRealEtcd({ flags: ['--unsafe-no-fsync'] });
  onTestFinished(() => etcd.stop());
  await withClient(etcd.endpoint, async ({ kv, maintenance }) => {
    for (let at = 0; at < KEYS; at++) await kv.put({ key: `/k/${at}`, value: VALUE });
    // A hash makes etcd commit its database.
    await maintenance.hash({});
  });
  useOwnTmpdir();
  return etcd;
}

/** Lists the values in a member's directory, and runs `meanwhile` after the first output. */
async function list({ dataDir }: RealEtcd, meanwhile: () => Promise<void>) {
  const line = ['get', '/k/', '--prefix', '--print-value-only', `--from=${dataDir}`];
  let [bytes, stderr, waiting] = [0, '', undefined as Promise<void> | undefined];
  const exitCode = await runCommandLine(sourceDispatcher('etcdkit'), line, {
    environment: {},
    stdin: Readable.from([]),
    errorIsTerminal: false,
    outIsTerminal: false,
    out({ length }) {
      bytes += length;
    },
    outDrained: () => (waiting ??= meanwhile()),
    error(text) {
      stderr += text;
    },
  });
  expect([exitCode, bytes], stderr).toEqual([0, KEYS * (VALUE.length + 1)]);
}

describe.skipIf(!hasRealEtcd)("a long answer from etcd's data directory", () => {
  it('is whole although the member compacts while the output waits', async () => {
    const etcd = await filledEtcd();
    await list(etcd, () =>
      withClient(etcd.endpoint, async ({ kv, maintenance }) => {
        const { header } = await kv.put({ key: '/k/99', value: 'later' });
        await kv.compact({ revision: header?.revision ?? 0, physical: true });
        await maintenance.hash({});
      }),
    );
  });

  it('takes no copy if the member is stopped', async () => {
    const etcd = await filledEtcd();
    await etcd.kill();
    let files: string[] = [];
    await list(etcd, async () => {
      files = await readdir(tmpdir(), { recursive: true });
    });
    expect(files).toContainEqual(expect.stringContaining('etcdkit-source-'));
    expect(files).not.toContainEqual(expect.stringMatching(/\/db$/));
  });
});
