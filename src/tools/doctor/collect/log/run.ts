/** Follows the lines of one process: what it is, whom it knows, and which trouble is not over. */

import type {
  LogEvent,
  LoggedMember,
  LoggedSettings,
  LogRun,
  UnexplainedError,
  WaitForMember,
  Warnings,
} from '../../log-facts.js';
import { CONNECTED_TO_STORE, isProcessError } from '../../log-messages.js';
import { detached, type LogRecord } from '../../server-log/record.js';
import type { Milestones } from './milestones.js';
import { SETTINGS_LINE, settingsIn } from './start-lines.js';
import {
  isAboutConnection,
  isOwnWarning,
  messageWithDetails,
  peerIdIn,
  type Trouble,
} from './trouble.js';

/** When a run has more events, the oldest rejected connection is dropped, or else the oldest event. */
const MAX_EVENTS = 100;
const MAX_MEMBERS = 64;
/** Of more unknown messages, the first ones and the latest are kept. */
const MAX_UNEXPLAINED = 3;
/** After a pause of this length, the same message begins a new event. etcd's prober repeats sooner. */
const MAX_PAUSE_MILLIS = 120_000;

/** Each release and embedder logs only some of these when it has joined its cluster and serves. */
export const READY =
  /^(?:embed: )?(?:ready to serve client requests|serving (?:insecure )?client (?:traffic|requests))|^published local member|^etcdserver: published \{/;
const ID = /^[0-9a-f]{2,16}$/;
/** The frames on top of a stack that belong to the panic itself. */
const PANIC_FRAME = /^(runtime[./]|panic\(|internal\/|bytes\.|sort\.)/;

type LineReader = (run: Run, record: LogRecord, match: RegExpExecArray) => void;

export class Run implements LogRun {
  readonly startTime: number | undefined;
  lastTime: number | undefined;
  end: LogRun['end'];
  hasServed = false;
  lacksStart = false;
  memberId: string | undefined;
  clusterId: string | undefined;
  version: string | undefined;
  clusterVersion: string | undefined;
  settings: LoggedSettings = {};
  warnings: Warnings | undefined;
  readonly members = new Map<string, LoggedMember>();
  readonly unexplained = new Map<string, UnexplainedError>();
  waitForMember: WaitForMember | undefined;
  readonly #milestones: Milestones;
  readonly #events = new Map<string, LogEvent>();
  /** A panic that only its stack can explain. */
  #unknownPanic: Trouble | undefined;

  constructor(startTime: number | undefined, milestones: Milestones) {
    this.#milestones = milestones;
    this.startTime = startTime;
    this.lastTime = startTime;
  }

  get events(): readonly LogEvent[] {
    return [...this.#events.values()];
  }

  add(record: LogRecord, trouble: Trouble | undefined): void {
    if (this.#unknownPanic !== undefined) this.#readStack(record, this.#unknownPanic);
    // The errors of a shutdown are its effects. Only a failure can have further lines of its cause.
    const isMoreOfFailure = this.end === 'error' && trouble?.isFatal === true;
    if (this.end !== undefined && !isMoreOfFailure) {
      if (record.message === 'closing etcd server') readSettings(this, record);
      return;
    }
    if (record.format !== 'plain' || trouble !== undefined)
      this.lastTime = record.time ?? this.lastTime;
    if (isOwnWarning(record)) {
      // The prober reports a peer for a while after it is back. Other rules judge whether that lasts.
      if (trouble?.kind !== 'peer-unhealthy') this.#addWarning(record);
      // The rules know the errors of a process only as the reason for its end.
      const isKnown = trouble !== undefined && (trouble.isFatal || !isProcessError(trouble.kind));
      if (record.level === 'error' && !isKnown && !isAboutConnection(record))
        this.#addUnexplained(record);
    }
    if (trouble !== undefined) this.#addTrouble(trouble, record);
    else if (record.format !== 'plain' && ANY_PROGRESS.test(record.message))
      this.#addProgress(record);
    else if (CONNECTED_TO_STORE.test(record.message))
      this.resolve(({ kind }) => kind === 'unlisted-address');
  }

  /** Drops the trouble that a line has shown to be over. */
  resolve(isOver: (event: LogEvent) => boolean): void {
    for (const [key, event] of this.#events) if (isOver(event)) this.#events.delete(key);
  }

  updateMember(id: string | undefined, change: Partial<LoggedMember>): void {
    if (id === undefined || !ID.test(id)) return;
    if (!this.members.has(id) && this.members.size >= MAX_MEMBERS) return;
    const member = this.members.get(id) ?? { id: detached(id), peerUrls: [] };
    this.members.set(member.id, { ...member, ...change });
  }

  #addProgress(record: LogRecord): void {
    for (const [pattern, read] of PROGRESS) {
      const match = pattern.exec(record.message);
      if (match !== null) read(this, record, match);
    }
  }

  #addWarning({ time, format, message }: LogRecord): void {
    const { count = 0, lastTime = 0, lastMessage } = this.warnings ?? {};
    const continues = (time ?? 0) - lastTime <= MAX_PAUSE_MILLIS;
    const kept = message === lastMessage ? lastMessage : detached(message);
    this.warnings = {
      count: continues ? count + 1 : 1,
      lastTime: time,
      lastMessage: format === 'zap' ? kept : undefined,
    };
  }

  #addUnexplained(record: LogRecord): void {
    const { time } = record;
    // The messages of etcd 3.4 contain numbers and ids.
    const key = detached(record.message.replace(/[\da-f]+/g, ''));
    if (!this.unexplained.has(key) && this.unexplained.size >= MAX_UNEXPLAINED) {
      this.unexplained.delete([...this.unexplained.keys()].at(-1) ?? '');
    }
    const first = this.unexplained.get(key) ?? {
      text: detached(messageWithDetails(record)),
      count: 0,
      firstTime: time,
      preceding: this.#milestones.before(time),
    };
    this.unexplained.set(key, {
      ...first,
      count: first.count + 1,
      lastTime: time,
      isOutlived: false,
    });
  }

  /** Once a second voter is added, there is no quorum until it runs. */
  #noteWaitForMember(time: number | undefined): void {
    const voters = [...this.members.values()].filter(({ isLearner }) => !isLearner);
    const awaited = voters.find(({ isAwaited }) => isAwaited);
    const isSecond = voters.length === 2 && this.members.has(this.memberId ?? '');
    if (awaited && isSecond && time !== undefined)
      this.waitForMember ??= { id: awaited.id, start: time };
  }

  #addTrouble(trouble: Trouble, record: LogRecord): void {
    const { kind, text, isFatal, peerId } = trouble;
    const preceding = isFatal ? this.#milestones.before(record.time) : undefined;
    this.#count(preceding ? { ...trouble, preceding } : trouble, record.time);
    if (kind === 'no-leader') this.#noteWaitForMember(record.time);
    if (kind === 'stopped') this.end = 'signal';
    if (isFatal) this.end = 'error';
    if (kind === 'fatal') this.#unknownPanic = structuredClone(trouble);
    if (kind === 'bootstrapped') this.memberId = valid(/member (\w+) has/.exec(text)?.[1], ID);
    if (kind === 'wrong-members') readRefusedJoin(this, text);
    if (kind === 'peer-unreachable' && this.members.has(peerId ?? ''))
      this.updateMember(peerId, { connectedAt: undefined });
  }

  #count(trouble: Trouble, time: number | undefined): void {
    const { kind, peerId, incoming, isFatal } = trouble;
    const key = [kind, isFatal, peerId, incoming?.port, incoming?.sender].join();
    const known = this.#events.get(key);
    const continues =
      known !== undefined && (time ?? 0) - (known.lastTime ?? 0) <= MAX_PAUSE_MILLIS;
    const event = continues ? known : { ...structuredClone(trouble), count: 0, firstTime: time };
    this.#events.delete(key);
    this.#events.set(key, { ...event, count: event.count + 1, lastTime: time });
    if (this.#events.size > MAX_EVENTS) {
      const oldest = this.events.find((each) => each.incoming) ?? this.events[0];
      this.resolve((each) => each === oldest);
    }
  }

  /** A damaged page often ends in a general panic, such as "index out of range", inside bbolt. */
  #readStack({ message, time }: LogRecord, panic: Trouble): void {
    if (!/^[\w./-]+[.(].*\)$/.test(message.slice(0, 500)) || PANIC_FRAME.test(message)) return;
    this.#unknownPanic = undefined;
    if (/^\S*\/b?bolt[./]/.test(message)) this.#count({ ...panic, kind: 'database-crash' }, time);
  }
}

/** The lines that tell of no trouble, but of the member's state. etcd 3.4 puts a package first. */
const PROGRESS: readonly (readonly [RegExp, LineReader])[] = [
  [SETTINGS_LINE, readSettings],
  [/^starting an etcd server|^etcdmain: etcd Version: (\S+)/, readVersion],
  [
    /^(?:re)?starting local member|^published local member|^etcdserver: (?:re)?starting member (\w+) in cluster (\w+)/,
    readIds,
  ],
  [
    /^(?:\S+: )?(?:set (?:the )?(?:initial )?cluster version|updated (?:the )?cluster version)/,
    readClusterVersion,
  ],
  [READY, readReady],
  [/^raft\.node: \w+ (?:elected|changed) leader/, readLeader],
  [
    /^(?:\S+: )?(?:recovered\/|ignore already )?(added|updated) (?:member|remote peer)(?: (\w+) \[(.*?)\])?/,
    readMember,
  ],
  [/^(?:\S+: )?removed member/, readRemoval],
  [/^(?:\S+: )?peer (?:\w+ )?became (in)?active/, readConnection],
  [/^(?:\S+: )?established (?:a )?TCP streaming connection/, forgetWarnings],
  [/^\w+ switched to configuration voters=\(([\w ]*)\)(?: learners=\(([\w ]*)\))?/, readLearners],
];
const ANY_PROGRESS = new RegExp(PROGRESS.map(([{ source }]) => source).join('|'));

function valid(text: string | undefined, pattern: RegExp): string | undefined {
  return text !== undefined && pattern.test(text) ? detached(text) : undefined;
}

function urlsIn(text: string): string[] {
  return (text.match(/\b(https?|unixs?):\/\/[\w.:[\]-]{1,260}:\d+/g) ?? []).map(detached);
}

function readSettings(run: Run, record: LogRecord): void {
  run.settings = { ...run.settings, ...settingsIn(record) };
}

function readVersion(run: Run, record: LogRecord, [, version]: RegExpExecArray): void {
  run.version = valid(version ?? record.field('etcd-version'), /^3\.\d+\.\d+$/);
}

function readIds(run: Run, record: LogRecord, [, memberId, clusterId]: RegExpExecArray): void {
  if (record.isCut) return;
  run.memberId = valid(memberId ?? record.field('local-member-id'), ID) ?? run.memberId;
  run.clusterId = valid(clusterId ?? record.field('cluster-id'), ID) ?? run.clusterId;
}

function readClusterVersion(run: Run, record: LogRecord): void {
  const version =
    record.field('cluster-version') ?? record.field('to') ?? / to (\S+)/.exec(record.message)?.[1];
  // A new cluster is at 3.0 until its leader has heard from all members.
  run.clusterVersion = valid(version, /^3\.[1-9]\d*$/);
}

function forgetWarnings(run: Run): void {
  run.warnings = undefined;
}

function outliveWarnings(run: Run): void {
  forgetWarnings(run);
  for (const [key, error] of run.unexplained)
    run.unexplained.set(key, { ...error, isOutlived: true });
}

function readLeader(run: Run, { time }: LogRecord): void {
  outliveWarnings(run);
  if (run.waitForMember) run.waitForMember = { end: time, ...run.waitForMember };
  run.resolve(({ kind }) => kind === 'no-leader' || kind === 'unpublished');
}

function readReady(run: Run): void {
  outliveWarnings(run);
  run.hasServed = true;
  run.resolve(({ kind }) => kind === 'no-leader' || kind === 'unpublished' || isProcessError(kind));
}

function readMember(
  run: Run,
  { fields, message }: LogRecord,
  [, verb, idInText, urlsInText]: RegExpExecArray,
): void {
  // The fields are named after the message: `added-peer-id`, `recovered-remote-peer-id` and so on.
  const field = (ending: string): unknown =>
    Object.entries(fields).find(([name]) => name.endsWith(ending))?.[1];
  const id = idInText ?? field('peer-id');
  if (typeof id !== 'string') return;
  const peerUrls = urlsIn(
    urlsInText === undefined ? JSON.stringify(field('peer-urls') ?? '') : message,
  );
  // Before it serves, a member replays the additions of the past.
  const isAwaited = run.hasServed && verb === 'added' && !run.members.get(id)?.peerUrls.length;
  run.updateMember(id, { peerUrls, ...(isAwaited && { isAwaited }) });
}

function readRemoval(run: Run, record: LogRecord): void {
  const id = record.field('removed-remote-peer-id') ?? peerIdIn(record);
  if (id === undefined) return;
  run.members.delete(id);
  run.resolve(({ peerId }) => peerId === id);
}

function readConnection(run: Run, record: LogRecord, [, isInactive]: RegExpExecArray): void {
  const id = peerIdIn(record);
  if (id === undefined) return;
  if (isInactive) {
    if (run.members.has(id)) run.updateMember(id, { connectedAt: undefined });
    return;
  }
  run.updateMember(id, { connectedAt: record.time, isAwaited: false });
  run.warnings = undefined;
  run.resolve(({ peerId }) => peerId === id);
}

/** Raft's configuration is the only line in which all releases name the learners. */
function readLearners(
  run: Run,
  _record: LogRecord,
  [, voters = '', learners = '']: RegExpExecArray,
): void {
  // etcd writes these ids in decimal, and etcdkit in hexadecimal.
  const idsIn = (list: string): string[] =>
    list.split(' ').map((id) => (/^\d{17,20}$/.test(id) ? BigInt(id).toString(16) : id));
  for (const id of idsIn(learners)) run.updateMember(id, { isLearner: true });
  for (const id of idsIn(voters))
    if (run.members.has(id)) run.updateMember(id, { isLearner: false });
}

/** The error of a refused join has the cluster's list of members, as Go prints a struct. */
function readRefusedJoin(run: Run, text: string): void {
  const members =
    /\{ID:(\w+) RaftAttributes:\{PeerURLs:\[([^{}]*)\][^{}]*\} Attributes:\{Name:(\S*) /g;
  for (const [, id, urls = '', name = ''] of text.matchAll(members)) {
    run.updateMember(id, { peerUrls: urlsIn(urls), name: detached(name) });
  }
  run.clusterId = valid(/\{ClusterID:(\w+)/.exec(text)?.[1], ID);
}
