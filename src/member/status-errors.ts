import { etcdError } from '../protocol/proto/errors.js';
import { AlarmType } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { DATABASE_MISMATCH } from '../protocol/proto/status-errors.js';
import { decodeImportRecord, IMPORT_RECORD_KEY } from '../storage/import-record.js';
import { alarmName } from './alarm/alarm-name.js';
import type { LocalMember } from './local-member.js';

/** Returns what a member knows to be wrong, for its status and for its own backups. */
export function statusErrors(member: LocalMember): string[] {
  const errors = member.alarms
    .list(AlarmType.NONE)
    .map(({ memberID, alarm }) => `memberID:${memberID} alarm:${alarmName(alarm)}`);
  if (member.leaderId === 0n) errors.unshift(etcdError('NoLeader').message);
  const record = decodeImportRecord(member.backend.get('meta', IMPORT_RECORD_KEY));
  if (record?.mismatch !== undefined) errors.push(DATABASE_MISMATCH);
  return errors;
}
