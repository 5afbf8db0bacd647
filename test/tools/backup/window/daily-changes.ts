import { OpenSegment } from '../../../../src/tools/backup/following/open-segment.js';
import { SegmentWriter } from '../../../../src/tools/backup/following/segment-writer.js';
import type { Position } from '../../../../src/tools/backup/segments/segment.js';
import type { EncryptionKeys } from '../../../../src/tools/encryption/encryption-keys.js';
import { keyRow } from '../../files/support.js';
import { backup, type Listed, timeOf } from './listing.js';
import type { MemoryStore } from './memory-store.js';

export const BASE: Listed = backup(0, 0);
const { manifest } = BASE;

/** Returns a function that stores files of changes. Revision N is made on day N. */
export function follower(
  store: MemoryStore,
  keys?: EncryptionKeys,
): (files: number, revisions?: number, value?: string) => Promise<void> {
  const writer = new SegmentWriter({ store, manifest, keys, onUntidy() {} });
  let end: Position = { revision: 0, hash: undefined };
  return async (files: number, revisions = 1, value = 'value'): Promise<void> => {
    for (let file = 0; file < files; file++) {
      const open = new OpenSegment(end, 0);
      for (let revision = end.revision + 1; revision <= end.revision + revisions; revision++) {
        const rows = [0, 1].map((sub) => keyRow({ main: revision, sub, key: `${sub}`, value }));
        const time = { millis: timeOf(revision), sinceMillis: timeOf(revision) };
        open.add({ revision, rows, leases: new Set(), isComplete: true }, time, new Map(), false);
      }
      await writer.publish(open, end.hash);
      await writer.tidy();
      end = open.end;
    }
  };
}
