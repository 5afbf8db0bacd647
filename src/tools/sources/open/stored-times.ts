import { EXACT_MILLIS, type TimeEvidence, type TimeSpan } from '../../../base/time-span.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { RevisionTimes } from '../../../storage/revision-times.js';
import { backupTargets } from '../../backup/backup-location.js';
import type { DecryptionKeys } from '../../backup/encryption-keys.js';
import { storedChains } from '../../backup/restore/recovered-snapshot.js';
import { completeMillis } from '../../backup/segments/chain.js';
import { lineageOf } from '../../backup/segments/history-plan.js';
import type { TimeRecord } from '../../backup/segments/segment-content.js';
import { SegmentReader } from '../../backup/segments/segment-store.js';
import type { SourceRevisions } from '../source.js';

/**
 * Returns what backups tell about some revisions: when each backup was made, and when its stored
 * changes were received.
 * @param backup the name of the backup that is read. Those from before a restore do not count.
 * @throws ToolError, BackupDamage, BackupKeyError, StoreError
 */
export async function storedTimes(
  location: string,
  backup: string,
  { current, compacted }: SourceRevisions,
  keys: DecryptionKeys | undefined,
): Promise<TimeEvidence> {
  const targets = await backupTargets(location);
  const chains = await storedChains(location, targets);
  const last = chains.find(({ manifest }) => manifest.name === backup);
  const store = targets[0]?.store;
  const spans: TimeSpan[] = [];
  const received = new RevisionTimes();
  for (const { manifest, segments } of last && store ? lineageOf(chains, last) : []) {
    const { revision, startedAt } = manifest;
    spans.push(
      { first: revision, last: revision, notBefore: 0, notAfter: completeMillis(manifest) },
      {
        first: revision + 1,
        last: revision + 1,
        notBefore: Date.parse(startedAt) - EXACT_MILLIS,
        notAfter: Infinity,
      },
    );
    const reader = store && new SegmentReader(store, manifest, keys);
    for (const segment of segments) {
      const { firstRevision, end } = segment;
      const isWanted =
        end.revision >= Math.max(compacted, firstRevision) && firstRevision <= current;
      let time: TimeRecord | undefined;
      for (const record of isWanted && reader ? (await reader.read(segment)).records() : []) {
        if (record.kind === 'time') time = record;
        if (record.kind !== 'key' || time === undefined) continue;
        const first = mainRevisionOf(record.row[0]);
        const { latest } = received;
        if (first <= (latest?.last ?? 0) || first > current) continue;
        // A change is received within a second, or else has a lower bound of its own.
        const notBefore = Math.min(time.sinceMillis, time.millis - EXACT_MILLIS);
        if (latest?.notBefore === notBefore) received.extend(first, time.millis);
        else received.put({ first, last: first, notBefore, notAfter: time.millis });
      }
    }
  }
  return { name: 'the backups', spans: spans.concat(received.after(0)) };
}
