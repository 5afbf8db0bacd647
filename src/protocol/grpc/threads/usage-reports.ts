import type { Clock } from '../../../base/platform/time/clock.js';
import type { ClientAccount } from '../clients/client-account.js';
import { RecordKind, type RecordWriter } from './records.js';

/** A change of a connection's memory by this many bytes is reported at once. */
const STEP_BYTES = 256 * 1024;
/** Interval at which smaller changes and the traffic are reported, ms. */
const REPORT_MILLIS = 250;
/** Largest number that a record can hold. */
const MAX_WORD = 2 ** 32 - 1;

interface Reported {
  heldBytes: number;
  movedBytes: number;
}

/**
 * Runs on a connection thread. Tells the main thread, which keeps the budget, how much memory each
 * connection holds on this thread, and whether its client makes progress.
 */
export class UsageReports {
  readonly #records: RecordWriter;
  readonly #reported = new Map<ClientAccount, Reported>();

  /** The reports continue until the thread ends. */
  constructor(records: RecordWriter, clock: Pick<Clock, 'setPeriodic'>) {
    this.#records = records;
    clock.setPeriodic(REPORT_MILLIS, () => {
      for (const [account, reported] of this.#reported) {
        if (account.isGone) this.#reported.delete(account);
        else if (account.heldBytes > 0 || reported.heldBytes > 0) this.#report(account, reported);
      }
    });
  }

  add(account: ClientAccount): void {
    const reported = { heldBytes: 0, movedBytes: 0 };
    this.#reported.set(account, reported);
    account.onBuffered = () => {
      const change = Math.abs(account.heldBytes - reported.heldBytes);
      if (change >= STEP_BYTES) this.#report(account, reported);
    };
  }

  #report({ id, heldBytes, bufferedBytes, movedBytes }: ClientAccount, reported: Reported): void {
    if (heldBytes === reported.heldBytes && movedBytes === reported.movedBytes) return;
    // A closed socket may have forgotten its counters.
    const moved = Math.min(Math.max(movedBytes - reported.movedBytes, 0), MAX_WORD);
    const buffered = Math.min(bufferedBytes, MAX_WORD);
    this.#records.add(RecordKind.Usage, id, buffered, heldBytes - bufferedBytes, moved);
    reported.heldBytes = heldBytes;
    reported.movedBytes = movedBytes;
  }
}
