import { changesAlarms } from '../../../member/replay/outcomes/log-survey.js';
import { loggedRequestOf } from '../../../member/replay/outcomes/logged-request.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import { EntryType } from '../../../raft/types.js';
import type { ScannedRecord } from '../../../storage/offline/scan-records.js';
import { decodeHardState, decodeLogEntry, RecordType } from '../../../storage/wal/record-types.js';
import { MemberNames } from './member-names.js';
import { Terms } from './terms.js';

const EVENT_KINDS: ReadonlySet<string> = new Set([
  'compaction',
  'clusterMemberAttrSet',
  'clusterVersionSet',
  'downgradeInfoSet',
  'authEnable',
  'authDisable',
]);

/** Whether an entry concerns the cluster as a whole, and not some keys, leases or users. */
export function isClusterEvent(entry: EntryFields): boolean {
  if (entry.type !== EntryType.Normal || entry.data.length === 0) return true;
  const logged = loggedRequestOf(entry);
  return EVENT_KINDS.has(logged.kind) || ('caller' in logged && changesAlarms(logged));
}

/** Collects votes, names and the cluster version during the pass that opens a WAL. */
export class MemberSurvey {
  readonly names = new MemberNames();
  readonly terms = new Terms();
  /** The last cluster version that an entry sets. */
  version: string | undefined;
  readonly #readsRequests: boolean;

  /** @param readsRequests false saves decoding each request, and leaves names to the database */
  constructor(readsRequests = true) {
    this.#readsRequests = readsRequests;
  }

  readonly onRecord = ({ type, data, isVerified }: ScannedRecord): void => {
    if (!isVerified) return;
    try {
      if (type === RecordType.State) this.terms.takeState(decodeHardState(data));
      if (type === RecordType.Entry && this.#readsRequests) this.takeEntry(decodeLogEntry(data));
    } catch (error) {
      // The reader reports this as damage.
      if (!(error instanceof DecodeError)) throw error;
    }
  };

  takeEntry(entry: EntryFields): void {
    const logged = loggedRequestOf(entry);
    this.names.take(logged);
    if (logged.kind === 'clusterVersionSet') this.version = logged.request.ver;
  }
}
