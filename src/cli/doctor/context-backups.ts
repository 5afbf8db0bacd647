import { type BackupStatus, backupStatus } from '../../tools/backup/listing/backup-status.js';
import type { Facts } from '../../tools/doctor/facts.js';
import type { Session } from '../frame/connection/session.js';

/** Returns the state of the backups that the session's context names, if it names any. */
export async function contextBackups(
  { context }: Session,
  { clusterId }: Facts,
): Promise<BackupStatus> {
  const locations = context?.backups;
  if (typeof locations !== 'object') return { notes: [], resets: [] };
  return backupStatus(locations, clusterId);
}
