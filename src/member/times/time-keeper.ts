import { join } from 'node:path';
import type { Logger } from '../../base/logger.js';
import { MINUTE } from '../../base/period.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { Timer } from '../../base/platform/time/clock.js';
import { EtcdError } from '../../protocol/proto/errors.js';
import { NONE } from '../../raft/types.js';
import { decodeSpans, encodeSpans, TIMES_FILE } from '../../storage/revision-times.js';
import type { BackgroundJob } from '../background-job.js';
import type { LocalMember } from '../local-member.js';
import { PAGE_SPANS, TimeRecorder } from './time-recorder.js';
import { TimesFile } from './times-file.js';

/** Interval at which a member makes sure that it is up to date, if it has to, in ms. */
const CONFIRM_MILLIS = 500;
/** It goes on with that for this long after a request whose id had no usable time, in ms. */
const CONFIRMING_MILLIS = 10 * MINUTE;
/** Time until the peers are asked, and until those without an answer are asked again, in ms. */
const ASK_MILLIS = 500;
const ASK_AGAIN_MILLIS = 10_000;
const PEER_TIMEOUT_MILLIS = 5000;

export interface TimeKeeperOptions {
  readonly fs: Fs;
  readonly logger: Logger;
  readonly member: LocalMember;
  readonly memberDirectory: string;
  /** Whether the member has run in this directory before. */
  readonly isRestart: boolean;
}

/**
 * Keeps a member's record of times, and narrows what the log does not tell. For revisions that
 * arrive late or in a snapshot, it asks the other members. The ids of etcd's requests have no
 * times, so beside etcd it keeps checking that the member is up to date.
 */
export class TimeKeeper implements BackgroundJob {
  readonly #member: LocalMember;
  readonly #recorder: TimeRecorder;
  readonly #logger: Logger;
  /** The first revision about which the peers are still to be asked. */
  #vague = Number.POSITIVE_INFINITY;
  #hasPeerWithoutTimes = false;
  #confirmUntil = Number.NEGATIVE_INFINITY;
  #askTimer: Timer | undefined;
  #confirmTimer: Timer | undefined;
  #isAsking = false;
  #isAskDue = false;
  #isStopped = false;

  private constructor({ member, logger }: TimeKeeperOptions, file: TimesFile) {
    const { clock, store, following, cluster } = member;
    this.#member = member;
    this.#logger = logger;
    this.#recorder = new TimeRecorder({
      file,
      clock,
      store,
      following,
      soleTerm: cluster.members().length === 1 ? member.term : undefined,
      onVague: (revision) => {
        this.#vague = Math.min(this.#vague, revision);
        this.#askSoon();
        this.#confirmUntil = clock.monotonicMillis() + CONFIRMING_MILLIS;
        this.#confirmSoon();
      },
      onMembershipChange: () => this.#askSoon(),
    });
  }

  static async open(options: TimeKeeperOptions): Promise<TimeKeeper> {
    const path = join(options.memberDirectory, TIMES_FILE);
    return new TimeKeeper(options, await TimesFile.open({ ...options, path }, !options.isRestart));
  }

  /** Must be called before the member starts. */
  start(): void {
    this.#recorder.start();
    // What is missing from earlier runs says nothing about the requests to come.
    this.#confirmUntil = Number.NEGATIVE_INFINITY;
    this.#member.listenToApplies(this.#recorder);
    this.#askSoon();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#askTimer?.cancel();
    this.#confirmTimer?.cancel();
    this.#member.listenToApplies(undefined);
    await this.#recorder.stop();
  }

  /** Returns the first spans after a revision, encoded. */
  page(afterRevision: number): { readonly spans: Buffer; readonly more: boolean } {
    const spans = this.#recorder.page(afterRevision);
    return { spans: encodeSpans(spans), more: spans.length === PAGE_SPANS };
  }

  #askSoon(): void {
    if (this.#isAskDue) return;
    this.#isAskDue = true;
    if (!this.#isAsking) this.#askAfter(ASK_MILLIS);
  }

  #askAfter(millis: number): void {
    this.#askTimer?.cancel();
    if (this.#isStopped) return;
    this.#askTimer = this.#member.clock.setTimer(millis, async () => {
      [this.#isAsking, this.#isAskDue] = [true, false];
      const isSettled = await this.#askPeers();
      this.#isAsking = false;
      if (this.#isAskDue) this.#askAfter(ASK_MILLIS);
      else if (!isSettled) this.#askAfter(ASK_AGAIN_MILLIS);
    });
  }

  /** Returns whether all peers have a record and have answered. */
  async #askPeers(): Promise<boolean> {
    const { store } = this.#member;
    const after = Math.max(store.compactRevision, Math.min(this.#vague - 1, store.currentRevision));
    this.#vague = Number.POSITIVE_INFINITY;
    const peers = this.#member.peersOfHistory();
    const answers = await Promise.allSettled(
      peers.map(({ peerUrls }) => this.#ask(peerUrls, after)),
    );
    const haveTimes = answers.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []));
    const isComplete = haveTimes.length === peers.length;
    if (!isComplete && !haveTimes.includes(true)) this.#vague = Math.min(this.#vague, after + 1);
    this.#hasPeerWithoutTimes = haveTimes.includes(false);
    this.#confirmSoon();
    return isComplete && !this.#hasPeerWithoutTimes;
  }

  /**
   * Returns whether the peer keeps a record.
   * @throws Error if it does not answer
   */
  async #ask(peerUrls: readonly string[], afterRevision: number): Promise<boolean> {
    for (let after = afterRevision; ;) {
      const page = await this.#member.calls.revisionTimes?.(peerUrls, after, PEER_TIMEOUT_MILLIS);
      if (page === undefined || this.#isStopped) return false;
      const spans = [...decodeSpans(page)];
      this.#recorder.refine(spans);
      const last = spans.at(-1)?.last ?? 0;
      if (spans.length < PAGE_SPANS || last <= after) return true;
      after = last;
    }
  }

  get #mustConfirm(): boolean {
    const isRecent = this.#member.clock.monotonicMillis() < this.#confirmUntil;
    return !this.#isStopped && (this.#hasPeerWithoutTimes || isRecent);
  }

  #confirmSoon(): void {
    if (this.#confirmTimer !== undefined || !this.#mustConfirm) return;
    this.#confirmTimer = this.#member.clock.setTimer(CONFIRM_MILLIS, async () => {
      if (this.#mustConfirm && this.#member.leaderId !== NONE) await this.#confirm();
      this.#confirmTimer = undefined;
      this.#confirmSoon();
    });
  }

  async #confirm(): Promise<void> {
    const asked = this.#member.clock.wallMillis();
    try {
      await this.#member.linearizableRead();
      this.#recorder.wasUpToDate(asked);
    } catch (error) {
      // Without a quorum, the bounds of the next revision are wider.
      if (!(error instanceof EtcdError)) this.#logger.warn('failed to date revisions', { error });
    }
  }
}
