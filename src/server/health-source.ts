import type { LocalMember } from '../member/local-member.js';
import { AlarmType } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { notCopied } from './follow/follow-errors.js';
import type { HealthSource } from './http/health.js';

const ALARM_NAMES: ReadonlyMap<AlarmType, string> = new Map([
  [AlarmType.NOSPACE, 'NOSPACE'],
  [AlarmType.CORRUPT, 'CORRUPT'],
]);

/**
 * Returns the functions through which the health endpoints access a member.
 * @param follows whether the member runs with `--follow`
 */
export function healthSource(member: LocalMember, follows = false): HealthSource {
  return {
    activeAlarms: () =>
      member.alarms.list(AlarmType.NONE).map(({ alarm }) => ALARM_NAMES.get(alarm) ?? 'UNKNOWN'),
    hasLeader: () => member.leaderId !== 0n,
    isLearner: () => member.cluster.self?.isLearner === true,
    async linearizableRead() {
      await member.linearizableRead();
      if (follows && !member.following.hasCopy) throw notCopied();
    },
    async serializableRead() {
      member.store.reader.resolveRevision(0);
    },
  };
}
