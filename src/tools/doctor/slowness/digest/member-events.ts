/** Finds the elections, restarts and maintenance in the log of one member. */

import { HOUR } from '../../../../base/period.js';
import { detached } from '../../server-log/record.js';
import type { DatabaseSize, MemberEvent } from '../../slowness-facts.js';
import type { Line } from './capnslog.js';
import { millisIn } from './request-text.js';

/** At least so many of the latest events of each kind are kept, and at most twice as many. */
const KEPT_EVENTS = 500;
/** About a day of Kubernetes' compactions. */
const KEPT_SIZES = 300;
/** Kubernetes compacts every five minutes. Only a long compaction is an event. */
const LONG_COMPACTION_MILLIS = 1000;
const MAX_REFUSAL_GAP_MILLIS = HOUR;

const NO_SPACE = /no space$|database space exceeded/;
const LEADERSHIP =
  /^raft\.node: \w+ (?:lost leader (?<lost>\w{1,16})|(?:elected leader|changed leader from (?<from>\w{1,16}) to) (?<to>\w{1,16})) at term (?<term>\d+)/;
const VOTERS = /switched to configuration voters=\(([\w ]*)\)/;
/** What etcd logs before `starting an etcd server`. */
const PREAMBLE =
  /^Running\b|recognized.* environment variable|^configuring (peer|client) listeners/;

export class MemberEvents {
  /** Whether the cluster has no other member, as far as the log tells. */
  isAlone = false;
  quotaBytes: number | undefined;
  readonly compactions: DatabaseSize[] = [];
  readonly #member: number;
  readonly #byKind = new Map<MemberEvent['kind'], MemberEvent[]>();
  #lostLeader: { readonly id: string; readonly time: number } | undefined;
  /** The time of the last line of a run that has served and has not announced its end. */
  #servedUntil: number | undefined;
  #isServing = false;

  constructor(member: number) {
    this.#member = member;
  }

  get all(): MemberEvent[] {
    return [...this.#byKind.values()].flat();
  }

  /** Notes a line about a request. In a log that lacks the start, it shows that the member served. */
  servedAt(time: number): void {
    this.#isServing ||= !this.#byKind.has('start') && !this.#byKind.has('stop');
    if (this.#isServing) this.#servedUntil = time;
  }

  /** Names the client of the last defragmentation. */
  defragmentedFor(client: string | undefined): void {
    const event = this.#last('defragmentation');
    if (event !== undefined && client !== undefined) event.client ??= detached(client);
  }

  add(line: Line, time: number): void {
    const { message } = line;
    const size = (name: string): number => Math.abs(Number(line.field(name))) || 0;
    switch (message) {
      case 'starting an etcd server':
        if (this.#servedUntil !== undefined) this.#add('crash', this.#servedUntil, time);
        this.quotaBytes = size('quota-backend-bytes') || size('quota-size-bytes') || undefined;
        this.#add('start', time, time);
        this.#endRun();
        break;
      case 'received signal; shutting down':
      case 'closing etcd server':
        if (this.#isServing || !this.#byKind.has('stop')) this.#add('stop', time, time);
        this.#endRun();
        break;
      case 'ready to serve client requests':
        this.#isServing = true;
        break;
      case 'defragmenting':
        this.#add('defragmentation', time, time, { isUnfinished: true });
        break;
      case 'finished defragmenting directory':
        this.#finish('defragmentation', line, time).bytes = size('current-db-size-bytes-diff');
        break;
      case 'sending database snapshot to client':
        this.#add('snapshot', time, time, { isUnfinished: true, bytes: size('total-bytes') });
        break;
      case 'successfully sent database snapshot to client':
        this.#finish('snapshot', line, time);
        break;
      case 'finished scheduled compaction':
        this.#addSize({ atMillis: time, usedBytes: size('current-db-size-in-use-bytes') });
        if (millisIn(line.field('took')) >= LONG_COMPACTION_MILLIS) {
          this.#finish('compaction', line, time);
        }
        break;
      case 'message exceeded backend quota; raising alarm':
        this.#addRefusal(time).bytes = size('quota-size-bytes');
        break;
      case 'alarm raised':
        if (line.field('alarm') === 'NOSPACE') this.#addRefusal(time);
        break;
      case 'failed to apply request':
        if (NO_SPACE.test(line.field('error') ?? '')) this.#addRefusal(time);
        break;
      case 'alarm disarmed':
        if (this.#last('quota')?.isUnfinished && line.field('alarm') === 'NOSPACE') {
          this.#finish('quota', line, time);
        }
        break;
      default:
        if (PREAMBLE.test(message)) this.#isServing = false;
        this.#addRaftLine(message, time);
    }
    if (this.#isServing) this.#servedUntil = time;
  }

  /** Newer releases do not log the end of an alarm, so it lasts as long as writes are refused. */
  #addRefusal(time: number): MemberEvent {
    const open = this.#last('quota');
    const continues = open?.isUnfinished && time - open.end < MAX_REFUSAL_GAP_MILLIS;
    if (!continues) return this.#add('quota', time, time, { isUnfinished: true });
    open.end = time;
    return open;
  }

  #addSize(size: DatabaseSize): void {
    if (size.usedBytes > 0 && this.compactions.push(size) > KEPT_SIZES) this.compactions.shift();
  }

  #endRun(): void {
    this.#isServing = false;
    this.#servedUntil = undefined;
    this.#lostLeader = undefined;
  }

  #addRaftLine(message: string, time: number): void {
    const voters = VOTERS.exec(message)?.[1];
    if (voters !== undefined) this.isAlone = /^\w+$/.test(voters);
    if (!LEADERSHIP.test(message)) return;
    const { lost, from, to, term } = LEADERSHIP.exec(detached(message))?.groups ?? {};
    if (to !== undefined) {
      const formerLeaderId = from ?? this.#lostLeader?.id;
      const election = { leaderId: to, formerLeaderId, term: Number(term) };
      this.#add('election', this.#lostLeader?.time ?? time, time, election);
    }
    this.#lostLeader = lost === undefined ? undefined : { id: lost, time };
  }

  /** Ends the open event of a kind, or adds one whose beginning the log lacks. */
  #finish(kind: MemberEvent['kind'], line: Line, time: number): MemberEvent {
    const open = this.#last(kind);
    if (!open?.isUnfinished) return this.#add(kind, time - millisIn(line.field('took')), time);
    open.end = time;
    open.isUnfinished = false;
    return open;
  }

  #last(kind: MemberEvent['kind']): MemberEvent | undefined {
    return this.#byKind.get(kind)?.at(-1);
  }

  #add(
    kind: MemberEvent['kind'],
    start: number,
    end: number,
    details: Partial<MemberEvent> = {},
  ): MemberEvent {
    const event = { ...details, kind, member: this.#member, start, end };
    const events = this.#byKind.get(kind) ?? [];
    if (events.push(event) > 2 * KEPT_EVENTS) events.splice(0, KEPT_EVENTS);
    this.#byKind.set(kind, events);
    return event;
  }
}
