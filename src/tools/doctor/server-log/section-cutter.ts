/**
 * Cuts a stream into sections wherever another member's lines may begin, as in `cat *.log`: where
 * the time jumps back, where a server starts, and where the id changes.
 */

import {
  compareIdentities,
  memberIdIn,
  namesIn,
  OF_A_REQUEST,
  updateIdentity,
} from './identity.js';
import { MAX_DISORDER_MILLIS } from './log-time.js';
import type { ParsedRecord } from './parsed-record.js';
import { detached } from './record.js';
import { hasReliableTime, Section, type SectionStore, type StreamFacts } from './section.js';

const MAX_SECTIONS = 10_000;
const MAX_REMEMBERED_IDS = 1000;
/** A run begins with any of these. */
const START =
  /^Running(?:: ?$| http and grpc)|^(?:etcdmain: )?etcd Version: |^(?:pkg\/flags: )?recognized and used|^loaded server configuration|^configuring peer listeners|^starting an etcd server/;
const MIXED =
  'the lines of several members are mixed, and nothing tells them apart; export each line with its pod or host';

export class SectionCutter {
  readonly #stream: StreamFacts;
  readonly #store: SectionStore;
  readonly #seenIds = new Set<string>();
  #section: Section;
  /** The section before, if the present one may be the next run of its member. */
  #previous: Section | undefined;
  #isPastStart = false;
  #lastTime = 0;

  constructor(stream: StreamFacts, store: SectionStore) {
    this.#stream = stream;
    this.#store = store;
    this.#section = new Section(stream, store);
  }

  add(record: ParsedRecord): void {
    const step = this.#stepTo(record);
    if (step < -MAX_DISORDER_MILLIS) this.#cut();
    if (!OF_A_REQUEST.test(record.message)) {
      this.#followStart(record, step);
      this.#followIdentity(record);
    }
    this.#section.add(record);
  }

  end(): void {
    this.#cut();
  }

  /** Keeps the whole stream from the rules. */
  refuse(reason: string): void {
    this.#stream.isRefused = true;
    this.#store.account.addUnread(this.#stream.source, reason);
  }

  #stepTo(record: ParsedRecord): number {
    const isReliable = this.#stream.hasYear ? record.format !== 'plain' : hasReliableTime(record);
    if (record.time === undefined || !isReliable) return 0;
    const step = record.time - this.#lastTime;
    this.#lastTime = record.time;
    return step;
  }

  #followStart({ message, level }: ParsedRecord, step: number): void {
    if (START.test(message)) {
      // etcd writes the times of its first lines with more digits than those after them.
      if (step <= -1) this.#cut();
      else if (this.#isPastStart) this.#previous = this.#cut();
      this.#section.beginsWithStart ||= this.#section.length === 0;
    }
    this.#isPastStart ||= level === 'fatal';
  }

  #followIdentity(record: ParsedRecord): void {
    const id = memberIdIn(record);
    const known = this.#section.identity.memberId;
    if (id !== undefined && id !== known) {
      if (known !== undefined && this.#seenIds.has(id)) this.refuse(MIXED);
      if (known !== undefined) this.#cut();
      this.#section.identity.memberId = detached(id);
      if (this.#seenIds.size < MAX_REMEMBERED_IDS) this.#seenIds.add(detached(id));
    }
    const names = namesIn(record);
    if (names !== undefined) updateIdentity(this.#section.identity, names);
    this.#isPastStart ||= id !== undefined || names !== undefined;
  }

  /** Ends the present section. Returns it, or the one that it has turned out to continue. */
  #cut(): Section | undefined {
    const [section, previous] = [this.#section, this.#previous];
    if (section.length === 0) return undefined;
    section.end();
    this.#section = new Section(this.#stream, this.#store);
    this.#previous = undefined;
    this.#isPastStart = false;
    if (
      previous !== undefined &&
      compareIdentities(previous.identity, section.identity) !== 'different'
    ) {
      previous.append(section);
      return previous;
    }
    const { sections } = this.#store;
    if (sections.length < MAX_SECTIONS) sections.push(section);
    else
      this.refuse(`the logs are in more than ${MAX_SECTIONS} pieces; export them sorted by time`);
    return section;
  }
}
