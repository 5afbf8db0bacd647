import { AlarmMember, AlarmType } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Backend } from '../../storage/backend/backend.js';

const NO_VALUE = Buffer.alloc(0);

/**
 * The active alarms. They are replicated and stored in the bucket `alarm`. An alarm stays active
 * until a request clears it (etcd: server/etcdserver/api/v3alarm/alarms.go).
 */
export class AlarmStore {
  readonly #backend: Backend;
  /** The alarms, keyed by their row key, which is the encoded alarm as Latin-1 text. */
  readonly #alarms = new Map<string, AlarmMember>();

  constructor(backend: Backend) {
    this.#backend = backend;
  }

  restore(): void {
    this.#alarms.clear();
    for (const [key] of this.#backend.range('alarm', Buffer.alloc(0))) {
      this.#alarms.set(key.toString('latin1'), AlarmMember.decode(key));
    }
  }

  /** Returns the alarms of one type, or all alarms for NONE, in the order of their rows. */
  list(type: AlarmType): AlarmMember[] {
    const rows = [...this.#alarms].sort(([a], [b]) => (a < b ? -1 : 1));
    return rows
      .map(([, alarm]) => alarm)
      .filter(({ alarm }) => type === AlarmType.NONE || alarm === type);
  }

  has(type: AlarmType): boolean {
    // Fast path: every write calls this, and there is rarely an alarm.
    if (this.#alarms.size === 0) return false;
    for (const { alarm } of this.#alarms.values()) if (alarm === type) return true;
    return false;
  }

  /** Raises an alarm, which may already be active. */
  activate(memberId: bigint, type: AlarmType): AlarmMember {
    const alarm: AlarmMember = { memberID: memberId, alarm: type };
    const key = AlarmMember.encode(alarm).finish();
    this.#alarms.set(key.toString('latin1'), alarm);
    this.#backend.put('alarm', key, NO_VALUE);
    return alarm;
  }

  /** Clears an alarm and returns it, or undefined if it was not active. */
  deactivate(memberId: bigint, type: AlarmType): AlarmMember | undefined {
    const alarm: AlarmMember = { memberID: memberId, alarm: type };
    const key = AlarmMember.encode(alarm).finish();
    if (!this.#alarms.delete(key.toString('latin1'))) return undefined;
    this.#backend.delete('alarm', key);
    return alarm;
  }
}
