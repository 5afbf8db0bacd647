import { doublingMillis } from '../../base/backoff.js';
import type { Logger } from '../../base/logger.js';
import type { Clock, Timer } from '../../base/platform/time/clock.js';
import type { ConfState, Message } from '../../raft/types.js';
import type { Backend } from '../../storage/backend/backend.js';
import { formatId } from '../membership/member.js';
import type { PeerTransport } from '../ports/peer-transport.js';
import { openDatabaseImage } from './database-image.js';

/**
 * Maximum number of snapshots that are sent at the same time. Each keeps a backend read transaction
 * open.
 */
const MAX_SNAPSHOTS_UNDER_WAY = 16;
/**
 * How long the log is kept after a snapshot was delivered, in ms. The receiving member still needs
 * the entries that followed the snapshot.
 */
const KEEP_LOG_MILLIS = 30_000;
/**
 * Delays before a failed snapshot is reported to Raft, in ms. Raft asks for the next snapshot as
 * soon as a failure is reported. The first failure is reported at once, the second after
 * `FIRST_DELAY_MILLIS`. The delay doubles with each further failure in a row, up to
 * `MAX_DELAY_MILLIS`. Each attempt costs a commit and a pass over all data, so a member with a full
 * disk would otherwise keep its leader busy.
 */
const FIRST_DELAY_MILLIS = 500;
const MAX_DELAY_MILLIS = 5000;

/** The position in the log that a snapshot represents. */
export interface AppliedPoint {
  readonly index: number;
  readonly term: number;
  readonly confState: ConfState;
  /** The membership in the format that releases before 3.7 read. */
  readonly data: Buffer;
}

export interface OutgoingSnapshotsOptions {
  readonly backend: Pick<Backend, 'snapshot'>;
  readonly clock: Pick<Clock, 'defer' | 'monotonicMillis' | 'setTimer'>;
  readonly logger: Logger;
  readonly transport: Pick<PeerTransport, 'sendSnapshot' | 'acceptsCopy'>;
  /** Returns the last applied position. */
  readonly applied: () => AppliedPoint;
  /** Calls a function at a moment when no entry is partly applied. */
  readonly whenWhole: <Result>(look: () => Result) => Promise<Result>;
  /** Tells Raft whether a snapshot was delivered. */
  readonly report: (to: bigint, succeeded: boolean) => void;
}

/** Sends a snapshot to a member if the log no longer has the entries that the member needs. */
export class OutgoingSnapshots {
  readonly #options: OutgoingSnapshotsOptions;
  #underWay = 0;
  #keepLogUntil = Number.NEGATIVE_INFINITY;
  /** Number of consecutive failures per member. */
  readonly #failures = new Map<bigint, number>();
  /** Maps a member to the timer of its delayed report. */
  readonly #delayed = new Map<bigint, Timer>();
  #isStopped = false;

  constructor(options: OutgoingSnapshotsOptions) {
    this.#options = options;
  }

  /** Whether a member may still need log entries that would be removed. */
  get needsLog(): boolean {
    return this.#underWay > 0 || this.#options.clock.monotonicMillis() < this.#keepLogUntil;
  }

  /** Sends the current state instead of the snapshot that Raft put into the message. */
  send(message: Message): void {
    // Raft asks for a new snapshot, so a delayed report about the previous snapshot is obsolete.
    this.#dropReport(message.to);
    // Report the failure. Raft would otherwise wait for this snapshot forever and never send
    // another.
    if (this.#underWay >= MAX_SNAPSHOTS_UNDER_WAY) {
      this.#fail(message.to);
      return;
    }
    this.#underWay++;
    this.#send(message).catch((error: unknown) => {
      this.#underWay--;
      if (this.#isStopped) return;
      this.#options.logger.warn('failed to make a snapshot for a peer', {
        'remote-peer-id': formatId(message.to),
        error: String(error),
      });
      this.#fail(message.to);
    });
  }

  /** Called by the transport when a transfer has ended. */
  sent(to: bigint, succeeded: boolean): void {
    this.#underWay--;
    if (!succeeded) {
      this.#fail(to);
      return;
    }
    this.#failures.delete(to);
    this.#keepLogUntil = this.#options.clock.monotonicMillis() + KEEP_LOG_MILLIS;
    this.#options.report(to, true);
  }

  /** Must be called when a member was removed from the cluster. */
  forget(id: bigint): void {
    this.#failures.delete(id);
    this.#dropReport(id);
  }

  /** Stops reporting to Raft. Running transfers end when the transport closes. */
  stop(): void {
    this.#isStopped = true;
    for (const to of [...this.#delayed.keys()]) this.#dropReport(to);
  }

  #dropReport(to: bigint): void {
    this.#delayed.get(to)?.cancel();
    this.#delayed.delete(to);
  }

  #fail(to: bigint): void {
    if (this.#isStopped) return;
    const { clock, report } = this.#options;
    const before = this.#failures.get(to) ?? 0;
    this.#failures.set(to, before + 1);
    if (before === 0) {
      report(to, false);
      return;
    }
    const delay = doublingMillis(FIRST_DELAY_MILLIS, MAX_DELAY_MILLIS, before - 1);
    this.#dropReport(to);
    this.#delayed.set(
      to,
      clock.setTimer(delay, () => {
        this.#delayed.delete(to);
        report(to, false);
      }),
    );
  }

  async #send(message: Message): Promise<void> {
    const { transport, applied, whenWhole } = this.#options;
    // The peer may have refused the last copy as damaged. Converting the rows verifies them, so
    // this member then finds its damage.
    const mayCopy = !this.#failures.has(message.to) && (await transport.acceptsCopy?.(message.to));
    // The position and the contents must be from the same moment.
    const { snapshot, opening } = await whenWhole(() => ({
      snapshot: applied(),
      opening: openDatabaseImage(this.#options, () => !this.#isStopped, mayCopy),
    }));
    const image = await opening;
    if (image === undefined) throw new Error('the member stopped before the snapshot was ready');
    transport.sendSnapshot({ ...message, snapshot }, image);
  }
}
