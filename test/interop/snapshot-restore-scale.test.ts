import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import { PutRequest } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { contentsOf, FILLED_LEASE, fillEtcd, withClient } from '../support/etcd-contents.js';
import { CHEAP_HASHES, PATIENT_DIAL } from '../support/patience.js';
import { hasRealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { REAL_ENVIRONMENT, REAL_FILES_PROGRAM } from '../support/real-programs.js';
import { runBinary } from '../support/run-binary.js';
import { scaled } from '../support/scale.js';
import { startEtcd } from '../support/start-etcd.js';
import { tempDir } from '../support/temp-dir.js';
import {
  ROOT,
  realRestore,
  refusesOurs,
  restore,
  serveDirectory,
  withoutMembers,
} from './snapshot-restore.js';

const run = promisify(execFile);

const MANY_KEYS = scaled(40_000);
const KEYS_PER_TXN = 2000;

const keyAt = (position: number): Buffer =>
  Buffer.from(`many/${String(position * 7919).padStart(12, '0')}`);

/** Creates many keys in few revisions, compacts the older revisions, and enables authentication. */
async function fillWithMany(endpoint: string): Promise<void> {
  await fillEtcd(endpoint);
  await withClient(endpoint, async ({ kv, auth }) => {
    for (let at = 0; at < MANY_KEYS; at += KEYS_PER_TXN) {
      const success = Array.from({ length: KEYS_PER_TXN }, (_, index) => ({
        request: {
          $case: 'requestPut' as const,
          value: PutRequest.create({
            key: keyAt(at + index),
            value: Buffer.alloc(20 + ((at + index) % 200), index),
            lease: index % 500 === 0 ? FILLED_LEASE : 0n,
          }),
        },
      }));
      await kv.txn({ compare: [], success, failure: [] });
    }
    const last = { key: Buffer.from('many/'), rangeEnd: Buffer.from('many/00000100') };
    const { header } = await kv.deleteRange(last);
    await kv.compact({ revision: (header?.revision ?? 0) - 20, physical: true });
    await auth.userAdd({ name: 'root', password: ROOT.password });
    await auth.userGrantRole('root', 'root');
    await auth.enable();
  });
}

describe.skipIf(!hasRealEtcd)(`${MANY_KEYS} keys with leases, users and a compaction`, () => {
  it.skipIf(refusesOurs)(
    'can be moved from etcdkit to a real etcd, changed there, and moved back',
    async () => {
      const directory = await tempDir();
      const flags = [`--max-txn-ops=${KEYS_PER_TXN}`, CHEAP_HASHES];
      const source = await startEtcd({ storage: 'disk', flags });
      onTestFinished(() => source.stop());
      await fillWithMany(source.endpoint);
      const before = await contentsOf(source.endpoint, ROOT);
      expect(before.keys.length).toBeGreaterThan(MANY_KEYS * 0.9);
      const path = join(directory, 'ours.db');
      // The dial timeout also limits the login.
      const login = [`--user=root:${ROOT.password}`, PATIENT_DIAL];
      const save = async (endpoint: string, to: string) => {
        const argv = [`--endpoints=${endpoint}`, ...login, 'snapshot', 'save', to];
        const { exitCode, stderr } = await runBinary('etcdctl', argv);
        expect(exitCode, stderr).toBe(0);
      };
      await save(source.endpoint, path);
      await source.stop();
      const question = ['snapshot', 'status', path, '-wjson'];
      const status = await run(REAL_FILES_PROGRAM, question, { env: REAL_ENVIRONMENT });
      expect(JSON.parse(status.stdout)).toMatchObject({ revision: before.revision });

      const dataDir = join(directory, 'real');
      expect((await realRestore([path, '--data-dir', dataDir])).exitCode).toBe(0);
      const real = await startRealEtcd({ dataDir });
      onTestFinished(() => real.stop());
      expect(withoutMembers(await contentsOf(real.endpoint, ROOT))).toEqual(withoutMembers(before));
      await withClient(
        real.endpoint,
        async ({ kv, maintenance }) => {
          const half = { key: Buffer.from('many/'), rangeEnd: keyAt(Math.floor(MANY_KEYS / 2)) };
          const { header } = await kv.deleteRange(half);
          await kv.put({ key: Buffer.from('after'), value: Buffer.alloc(300_000, 'a') });
          await kv.compact({ revision: header?.revision ?? 0, physical: true });
          await maintenance.defragment();
        },
        ROOT,
      );
      await real.kill();
      const again = await startRealEtcd({ dataDir, ports: real.ports });
      onTestFinished(() => again.stop());
      const lived = await contentsOf(again.endpoint, ROOT);
      expect(lived.revision).toBe(before.revision + 2);

      const back = join(directory, 'theirs.db');
      await save(again.endpoint, back);
      const own = join(directory, 'own');
      await restore([back, '--data-dir', own]);
      const { endpoint } = await serveDirectory('etcdkit', own);
      expect(withoutMembers(await contentsOf(endpoint, ROOT))).toEqual(withoutMembers(lived));
    },
  );
});
