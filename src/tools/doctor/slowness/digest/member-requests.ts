/** Tallies the lines of one member that tell of slow requests, fsyncs, heartbeats and peers. */

import type { Measure, RequestShape, Tally } from '../../slowness-facts.js';
import { BusyTime } from './busy-time.js';
import type { Line } from './capnslog.js';
import {
  HEAVY_RESPONSE_BYTES,
  millisIn,
  prefixOfRange,
  shapeOfDeletion,
  shapeOfRead,
  shapeOfWrite,
} from './request-text.js';
import { Stalls } from './stalls.js';
import { addClient, addDuration, addMeasure, type ShapeKey, shapeIn } from './tally.js';

/** With debug logging or a lower threshold, etcd also logs requests that are faster than this. */
const SLOW_MILLIS = 100;
/** The lines of one request, or of one late heartbeat to several followers, are this close. */
const SAME_MOMENT_MILLIS = 100;
/** A member that runs reports a peer that it cannot reach at least this often. */
const PROBE_MILLIS = 6000;

const RESPONSE = /range_response_count:(\d+).* size:(\d+)/;
const FAILURE = /timed out|deadline exceeded|context canceled|leader changed|no leader/;
const RAFT_STEP = /(?:linearized reading|process raft request)' +\(duration: ([^)]+)\)/;
const TRACED_RANGE = /range_begin:([^;]*); range_end:([^;]+);/;
const WRITE_TRACE = /(?:put|transaction|delete_range)$/;
/** Other calls, such as a lock or a compaction, are expected to take long. */
const TIMED_METHOD = /\/(?:Range|Put|Txn|DeleteRange|LeaseGrant|LeaseRevoke|Authenticate)$/;
const LATE_READ_INDEX = /^(?:waiting for ReadIndex resp|timed out waiting for read index resp)/;
const PEER_FAILURE = /^(?:lost TCP streaming|prober detected unhealthy|peer became inactive)/;
const NETWORK_ERROR = /i\/o timeout|no route to host|network is unreachable/;
const ADDRESS = /^[\w.:[\]%@-]{1,100}$/;

export function clientOf(line: Line): string | undefined {
  return ADDRESS.exec(line.field('remote') ?? '')?.[0];
}

export class MemberRequests {
  readonly #tallyAt: (time: number, millis: number) => Tally;
  readonly #stalls = new Stalls();
  readonly #busy = new BusyTime();
  /** The tally of the latest slow request. */
  #latest: Tally | undefined;
  /** The latest compaction, while requests that waited for it may still be logged. */
  #compaction: { readonly start: number; readonly end: number } | undefined;
  /** The latest slow list or deletion. Its other lines follow at once. */
  #recent: { readonly shapes: readonly RequestShape[]; readonly time: number } | undefined;
  #lastLateHeartbeat = 0;
  #lastPeerTimeout = 0;

  constructor(tallyAt: (time: number, millis: number) => Tally) {
    this.#tallyAt = tallyAt;
  }

  /** `apply request took too long` */
  addSlowApply(line: Line, time: number): void {
    const millis = millisIn(line.field('took'));
    if (millis < SLOW_MILLIS) return;
    const isRead = Boolean(line.field('prefix'));
    const tally = this.#addRequest(isRead ? 'read' : 'apply', time, millis);
    const request = line.field('request') ?? '';
    const response = isRead ? RESPONSE.exec(line.field('response') ?? '') : null;
    if (response === null && FAILURE.test(line.field('error') ?? '')) {
      addMeasure(tally, 'failure', millis);
    }
    const keys = Number(response?.[1] ?? 0);
    const bytes = Number(response?.[2] ?? 0);
    const key = isRead ? shapeOfRead(request, bytes, keys) : shapeOfDeletion(request);
    if (key === undefined) return;
    const shape = addToShape(tally, key, time, millis, bytes);
    shape.maxKeys = Math.max(shape.maxKeys, keys);
    if (key.operation !== 'get') this.#recent = { shapes: tally.shapes, time };
  }

  /** `trace[ID] OPERATION` or, from etcd 3.7 on, `trace` */
  addTrace(line: Line, time: number): void {
    const { message, text } = line;
    const operation = message === 'trace' ? (line.field('operation') ?? '') : message;
    const isWrite = WRITE_TRACE.test(operation) && !text.includes('read_only:true');
    if (!isWrite && !operation.endsWith('range')) return;
    const millis = millisIn(line.field('duration'));
    if (millis < SLOW_MILLIS) return;
    // A read was counted at its first line.
    const tally = isWrite ? this.#addRequest('write', time, millis) : this.#tallyAt(time, millis);
    const waitMillis = millisIn(RAFT_STEP.exec(text)?.[1]);
    addMeasure(tally, 'raftWait', waitMillis);
    const range = isWrite || !this.#hasRecent(time) ? null : TRACED_RANGE.exec(text);
    // A read that failed has no steps.
    if (range === null || !text.includes('response_count:')) return;
    const shape = this.#recentShape(prefixOfRange(range[1] ?? '', range[2] ?? ''));
    if (shape === undefined) return;
    shape.waitMillis += waitMillis;
    shape.storeMillis += millis - waitMillis;
  }

  /** `request stats`, the only line with the client's address, and with the size of a write */
  addCall(line: Line, method: string, time: number): void {
    const millis = millisIn(line.field('time spent'));
    if (millis < SLOW_MILLIS || !TIMED_METHOD.test(method)) return;
    const tally = this.#addRequest('call', time, millis);
    const shape = this.#shapeOfCall(line, method, tally, time, millis);
    if (shape === undefined) return;
    addClient(shape, clientOf(line));
    // This is the number of keys in the whole range, also for a count, a page or a deletion.
    shape.rangeKeys = Math.max(shape.rangeKeys, Number(line.field('response count')) || 0);
  }

  #shapeOfCall(
    line: Line,
    method: string,
    tally: Tally,
    time: number,
    millis: number,
  ): RequestShape | undefined {
    if (method.endsWith('Range')) {
      const bytes = Number(line.field('response size')) || 0;
      const hasRecent = this.#hasRecent(time);
      if (!hasRecent && bytes < HEAVY_RESPONSE_BYTES) return undefined;
      const key = shapeOfRead(line.field('request content') ?? '', bytes, 0);
      if (key.operation === 'get') return undefined;
      if (hasRecent) return this.#recentShape(key.prefix);
      return method.endsWith('/Range') ? addToShape(tally, key, time, millis, bytes) : undefined;
    }
    if (method.endsWith('/Authenticate')) {
      const key = { prefix: undefined, isPaginated: false, isHeavy: true };
      return addToShape(tally, { operation: 'authenticate', ...key }, time, millis, 0);
    }
    const bytes = Number(line.field('request size'));
    if (!(bytes > 0)) return undefined;
    const key = shapeOfWrite(line.field('request content') ?? '', bytes);
    const shape = addToShape(tally, key, time, millis, bytes);
    return key.isHeavy ? shape : undefined;
  }

  /** Any other line of etcd. */
  addOther(line: Line, time: number): void {
    const { message } = line;
    this.#stalls.ranAt(time);
    if (message === 'slow fdatasync') {
      this.#addStall('fsync', time, millisIn(line.field('took')), 0);
    } else if (message.startsWith('leader failed to send out heartbeat on time')) {
      if (Math.abs(time - this.#lastLateHeartbeat) < SAME_MOMENT_MILLIS) return;
      this.#lastLateHeartbeat = time;
      const interval = millisIn(line.field('heartbeat-interval'));
      const gap = 2 * interval + millisIn(line.field('exceeded-duration'));
      // Until the next heartbeat was due, the process may have run as usual.
      this.#addStall('heartbeatGap', time, gap, interval);
    } else if (LATE_READ_INDEX.test(message)) {
      addMeasure(this.#tallyAt(time, 0), 'lateReadIndex', 0);
    } else if (PEER_FAILURE.test(message) && NETWORK_ERROR.test(line.text)) {
      const gap = time - this.#lastPeerTimeout;
      this.#lastPeerTimeout = time;
      addMeasure(this.#tallyAt(time, 0), 'peerTimeout', gap <= PROBE_MILLIS ? gap : 0);
    } else if (message === 'finished scheduled compaction') {
      this.settleCompaction();
      this.#compaction = { start: time - millisIn(line.field('took')), end: time };
    }
  }

  #addStall(kind: 'fsync' | 'heartbeatGap', time: number, millis: number, usual: number): void {
    if (millis === 0) return;
    const tally = this.#tallyAt(time, millis);
    addMeasure(tally, kind, millis);
    const onRunning = () => addMeasure(tally, `${kind}WhileRunning`, millis);
    this.#stalls.add(time - millis + usual, time, onRunning);
  }

  #addRequest(measure: Measure, time: number, millis: number): Tally {
    if (this.#compaction && time - millis > this.#compaction.end) this.settleCompaction();
    const tally = this.#tallyAt(time, millis);
    this.#latest = tally;
    addMeasure(tally, measure, millis);
    tally.slowMillis += this.#busy.add(time - millis, time);
    this.#stalls.ranAt(time - millis);
    return tally;
  }

  /** Notes for how long requests were slow during the latest compaction. */
  settleCompaction(): void {
    if (this.#compaction === undefined) return;
    const { start, end } = this.#compaction;
    this.#compaction = undefined;
    const millis = this.#busy.millisWithin(start, end);
    if (this.#latest === undefined || millis === 0) return;
    addMeasure(this.#latest, 'compaction', end - start);
    addMeasure(this.#latest, 'slowInCompaction', millis);
  }

  #hasRecent(time: number): boolean {
    return this.#recent !== undefined && time - this.#recent.time < 10 * SAME_MOMENT_MILLIS;
  }

  #recentShape(prefix = ''): RequestShape | undefined {
    let latest: RequestShape | undefined;
    for (const shape of this.#recent?.shapes ?? []) {
      const isRange = shape.operation !== 'get' && shape.operation !== 'write';
      const fits = isRange && shape.prefix !== undefined && prefix.startsWith(shape.prefix);
      if (fits && shape.last > (latest?.last ?? 0)) latest = shape;
    }
    return latest;
  }
}

function addToShape(
  tally: Tally,
  key: ShapeKey,
  time: number,
  millis: number,
  bytes: number,
): RequestShape {
  const shape = shapeIn(tally, key);
  addDuration(shape.durations, millis);
  shape.bytes += bytes;
  if (time < shape.first) shape.first = time;
  if (time > shape.last) shape.last = time;
  return shape;
}
