import { AlarmType } from '../../protocol/proto/gen/etcdserverpb/rpc.js';

const NAMES: ReadonlyMap<AlarmType, string> = new Map(
  Object.entries(AlarmType).map(([name, type]) => [type, name]),
);

/** Returns etcd's name of an alarm type, or the number of an unknown type. */
export function alarmName(alarm: AlarmType): string {
  return NAMES.get(alarm) ?? String(alarm);
}
