import type { Fs } from '../../../base/platform/files/fs.js';
import { AlarmMember, AlarmType } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { findBucket } from '../../../storage/offline/database.js';
import { withDatabase } from './database.js';

export type AlarmName = Exclude<keyof typeof AlarmType, 'NONE'>;

/**
 * Returns the alarms that were active when a snapshot was taken. A restored cluster still has these
 * alarms, as in etcd, so the user is warned of them.
 * @throws the errors of `openDatabase`
 */
export async function storedAlarms(fs: Fs, path: string): Promise<readonly AlarmName[]> {
  const active = new Set<AlarmType>();
  await withDatabase(fs, path, async (database) => {
    for await (const rows of (await findBucket(database, 'alarm'))?.rows() ?? []) {
      for (const [key] of rows) active.add(AlarmMember.decode(key).alarm);
    }
  });
  return (['NOSPACE', 'CORRUPT'] as const).filter((name) => active.has(AlarmType[name]));
}

const EFFECTS: Readonly<Record<AlarmName, string>> = {
  NOSPACE:
    'refuses writes until you run `etcdctl alarm disarm`; first make sure that the data fits its quota',
  CORRUPT: 'refuses reads and writes until you run `etcdctl alarm disarm`; the data may be wrong',
};

/** Returns a line for each alarm that says what it does to a restored cluster. */
export function alarmWarnings(alarms: readonly AlarmName[]): string {
  const lineOf = (name: AlarmName) =>
    `Warning: the snapshot has a ${name} alarm. A cluster restored from it ${EFFECTS[name]}.\n`;
  return alarms.map(lineOf).join('');
}
