import { type Inventory, inventoryOf } from '../../../../src/tools/backup/inventory.js';
import type { Manifest } from '../../../../src/tools/backup/manifest.js';
import { markFile } from '../../../../src/tools/backup/segments/marks.js';
import { segmentFile } from '../../../../src/tools/backup/segments/segment.js';
import { backupName, snapshotFile } from '../../../../src/tools/stores/file-names.js';
import type { StoredFile } from '../../../../src/tools/stores/store.js';

export const DAY = 24 * 60 * 60 * 1000;
const START = Date.UTC(2026, 0, 1);

export const timeOf = (day: number): number => START + day * DAY;
export const dayOf = (millis: number): number => (millis - START) / DAY;
export const nameOf = (day: number): string => backupName(timeOf(day));

/** The first and last revision of a file of changes, and the day until which it reaches. */
type Changes = readonly [first: number, last: number, day: number, isBehind?: boolean];

export interface Listed {
  readonly manifest: Manifest;
  /** The snapshot, the changes, and the marks. */
  readonly files: readonly StoredFile[];
}

/** Describes a backup of a cluster that was compacted at that revision. */
export function backup(
  day: number,
  revision: number,
  changes: readonly Changes[] = [],
  { untimed, ...fields }: Partial<Manifest> & { untimed?: readonly [number, number] } = {},
): Listed {
  const name = nameOf(day);
  const file = { name: snapshotFile(name, false), bytes: 0, sha256: '', encodings: ['gzip'] };
  const manifest: Manifest = {
    ...{ name, startedAt: new Date(timeOf(day)).toISOString(), durationMillis: 0, createdBy: '' },
    ...{ clusterId: 'c', memberId: 'a', serverVersion: '3.7.1', keys: 1, snapshotBytes: 0, file },
    ...{ revision, compactRevision: revision, raftTerm: 2, raftIndex: revision },
    ...{ made_after: [], verification: {}, ...fields },
  };
  const names = changes.map(([firstRevision, last, until, isBehind = false]) => {
    const end = { revision: last, hash: undefined };
    const untilMillis = timeOf(until);
    return segmentFile({
      backup: name,
      firstRevision,
      end,
      untilMillis,
      isBehind,
      isEncrypted: false,
    });
  });
  if (untimed !== undefined) {
    const [fromMillis, untilMillis] = [timeOf(untimed[0]), timeOf(untimed[1])];
    names.push(markFile({ backup: name, kind: 'untimed', fromMillis, untilMillis }));
  }
  return { manifest, files: [file.name, ...names].map((name) => ({ name, bytes: 0 })) };
}

/** @param backups in the order in which they were made */
export function listing(
  backups: readonly Listed[],
  today = 100,
  otherFiles: readonly StoredFile[] = [],
): Inventory {
  return inventoryOf(
    backups.map(({ manifest }) => ({ name: manifest.name, file: manifest.file.name, manifest })),
    [...backups.flatMap(({ files }) => files), ...otherFiles],
    timeOf(today),
  );
}
