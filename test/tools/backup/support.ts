import assert from 'node:assert';
import { createHash } from 'node:crypto';
import type { CatalogEntry } from '../../../src/tools/backup/catalog.js';
import { readInventory } from '../../../src/tools/backup/inventory.js';
import type { BackupJob } from '../../../src/tools/backup/making/job.js';
import { type Draft, runBackup } from '../../../src/tools/backup/making/run-backup.js';
import type { Manifest } from '../../../src/tools/backup/manifest.js';
import type { KeepRule } from '../../../src/tools/backup/retention/policy.js';
import { type Decision, judgeBackups } from '../../../src/tools/backup/retention/retention.js';
import { type Chain, chainOf } from '../../../src/tools/backup/segments/chain.js';
import type { SnapshotSource } from '../../../src/tools/files/snapshots/snapshot-source.js';
import type { BackupStore } from '../../../src/tools/stores/store.js';
import { bboltImage, keyRow } from '../files/support.js';

/** Returns a snapshot with this number of keys, each with its own revision. */
export function snapshotImage(keys: number): Buffer {
  const rows = Array.from({ length: keys }, (_, index) =>
    keyRow({ main: index + 2, key: `key-${index}`, value: `value-${index}` }),
  );
  const image = bboltImage({ key: rows, meta: [] });
  return Buffer.concat([image, createHash('sha256').update(image).digest()]);
}

/** Returns a fake member that sends `snapshot` in pieces. */
export function sourceOf(snapshot: Buffer, pieceBytes = 4096): SnapshotSource {
  return {
    clusterId: 0xcn,
    memberId: 0xan,
    serverVersion: '3.7.1',
    raftTerm: 7,
    async *snapshot() {
      for (let at = 0; at < snapshot.length; at += pieceBytes) {
        const blob = snapshot.subarray(at, at + pieceBytes);
        yield { blob, remainingBytes: snapshot.length - at - blob.length };
      }
    },
  };
}

/** Stores one backup with gzip. A warning fails it, unless the test listens for warnings. */
export async function storeBackup({
  store,
  keys,
  ...draft
}: Pick<BackupJob, 'store' | 'keys'> &
  Omit<Draft, 'onWarning'> &
  Partial<Pick<Draft, 'onWarning'>>): Promise<Manifest> {
  const job: BackupJob = { store, keys, compression: 'gzip', environment: {} };
  return (await runBackup(job, { onWarning: assert.fail, ...draft })).manifest;
}

export async function readChains(store: BackupStore): Promise<readonly Chain[]> {
  return (await readInventory(store)).chains;
}

/** Returns the backups without stored changes that some rules remove. */
export function expiredBackups(
  catalog: readonly CatalogEntry[],
  rules: readonly KeepRule[],
): readonly Decision[] {
  const chains = catalog.flatMap(({ manifest }) =>
    manifest instanceof Error ? [] : [chainOf(manifest, [])],
  );
  const inventory = { entries: catalog, chains, files: [], orphans: [], nowMillis: Date.now() };
  return judgeBackups(inventory, { rules }).filter(({ action }) => action === 'remove');
}
