/**
 * Separates the programs in one file. A *stream* is the lines of one origin under one heading. It is
 * etcd's only on positive evidence. Until then its lines wait in a queue that all streams share, so
 * other programs take no memory, however many they are.
 */

import {
  type Authorship,
  authorshipOf,
  isNotable,
  isOfSystem,
  tracesOfEtcd,
} from './authorship.js';
import { isNamedAsEtcdLog } from './file-names.js';
import type { RecordReceiver } from './line-parser.js';
import type { ParsedRecord } from './parsed-record.js';
import { detached } from './record.js';
import type { SectionStore } from './section.js';
import { Stream } from './stream.js';

/** Each waiting line may keep a block of the file in memory. */
const MAX_WAITING_LINES = 300;
/** Up to this length, a file that the user has named counts as lines that were chosen by hand. */
const MAX_PASTED_LINES = 300;
const MAX_STREAMS = 256;
const MAX_PROGRAMS = 1000;
/** Lines that were cut when the log was rotated or pasted leave a few traces. */
const MAX_STRAY_TRACES = 2;
const SERVER_PROGRAM = /^\(?(etcd|etcdkit|k3s|rke2)\)?$/;
const ETCD_CONTAINER = /(^|[_-])etcd[\d_-]*$/;

interface Line {
  readonly record: ParsedRecord;
  readonly authorship: Authorship;
}

interface Accepted {
  readonly stream: Stream;
  /** The names under which the envelopes have etcd's lines. A journal has other programs too. */
  readonly programs: Set<string | undefined>;
}

export class FileStreams implements RecordReceiver {
  /** Whether any stream was etcd's. */
  hasEtcd = false;
  readonly #source: string;
  readonly #isNamed: boolean;
  readonly #hasNameOfEtcd: boolean;
  readonly #store: SectionStore;
  readonly #accepted = new Map<string | undefined, Accepted>();
  #waiting: Line[] = [];
  #lastOrigin: string | undefined;
  #lines = 0;
  #linesOfOthers = 0;
  #traces = 0;
  #hasKubernetesObjects = false;

  /** @param isNamed whether the user has named this very file, and not a directory or an archive */
  constructor(source: string, isNamed: boolean, store: SectionStore) {
    this.#source = source;
    this.#isNamed = isNamed;
    this.#hasNameOfEtcd = isNamedAsEtcdLog(source);
    this.#store = store;
  }

  /** Whether the file seems to have lines of etcd that were not understood. */
  get hasUnknownFormat(): boolean {
    if (this.hasEtcd) return this.#traces > MAX_STRAY_TRACES;
    // The log of a previous container may only say that there is none.
    const isExpected = this.#hasNameOfEtcd && !/previous[^\\/]*$/.test(this.#source);
    return this.#traces > 0 || (isExpected && this.#lines > 0);
  }

  add(record: ParsedRecord): void {
    this.#lines++;
    // Some prefixes are recognized only before JSON, and not before the lines of a panic.
    if (record.format === 'plain') record.origin ??= this.#lastOrigin;
    this.#lastOrigin = record.origin;
    const authorship = authorshipOf(record);
    if (authorship === 'etcd' || authorship === 'supervisor') {
      this.#accept({ record, authorship })?.add(record);
      return;
    }
    if (authorship !== 'possible') this.#countTrace(record);
    if (authorship === 'other') this.#linesOfOthers++;
    else this.#offer({ record, authorship });
  }

  endPart(): void {
    // Trouble without any sure line of etcd counts if a label or the user says that it is etcd's.
    const isPaste =
      this.#isNamed &&
      !this.hasEtcd &&
      this.#lines <= MAX_PASTED_LINES &&
      this.#linesOfOthers === 0;
    for (const line of [...this.#waiting]) {
      const { record } = line;
      const isOfServer =
        SERVER_PROGRAM.test(record.program ?? '') ||
        isOfSystem(record) ||
        (record.level === 'fatal' && record.text.includes('etcd'));
      const isVouchedFor = isPaste || this.#isLabelledEtcd(record) || (this.#isNamed && isOfServer);
      if (isVouchedFor && this.#traces === 0 && isNotable(record)) this.#accept(line, isPaste);
    }
    for (const { stream } of this.#accepted.values()) stream.end();
    this.#accepted.clear();
    this.#waiting = [];
    this.#lastOrigin = undefined;
    this.#hasKubernetesObjects = false;
  }

  /** Takes a line as evidence for its stream, and passes on the lines that have waited for it. */
  #accept({ record, authorship }: Line, isPaste = false): Stream | undefined {
    const accepted = this.#accepted.get(record.origin) ?? this.#open(record.origin);
    if (accepted === undefined) return undefined;
    const { stream, programs } = accepted;
    stream.isIdentified ||= authorship === 'etcd';
    stream.hasOwnLines ||= authorship !== 'supervisor';
    if (programs.has(record.program) || programs.size >= MAX_PROGRAMS) return stream;
    programs.add(record.program && detached(record.program));
    for (const line of this.#waiting.splice(0))
      this.#offer(line, isPaste || line.record === record);
    return stream;
  }

  #open(written: string | undefined): Accepted | undefined {
    if (this.#accepted.size >= MAX_STREAMS) {
      this.#store.account.addUnread(
        this.#source,
        `it has etcd log lines from more than ${MAX_STREAMS} places`,
      );
      return undefined;
    }
    const origin = written && detached(written);
    const accepted: Accepted = {
      stream: new Stream(this.#source, origin, this.#store),
      programs: new Set(),
    };
    this.#accepted.set(origin, accepted);
    this.hasEtcd = true;
    return accepted;
  }

  /** Passes on a line that is no evidence by itself, lets it wait, or drops it. */
  #offer(line: Line, isVouchedFor = false): void {
    const { record, authorship } = line;
    const counts = authorship === 'possible' || isVouchedFor || this.#isLabelledEtcd(record);
    const accepted = this.#accepted.get(record.origin);
    if (accepted !== undefined && (accepted.programs.has(record.program) || isOfSystem(record))) {
      // The end of RKE2 is not that of etcd, unless etcd's lines show that it runs in that process.
      const mayEndOtherProcess = !accepted.stream.hasOwnLines && isNotable(record);
      if (counts && !mayEndOtherProcess) accepted.stream.add(record);
    } else if (counts || this.#lines <= MAX_PASTED_LINES) {
      if (this.#waiting.push(line) > MAX_WAITING_LINES) this.#waiting.shift();
    }
  }

  #isLabelledEtcd({ program, origin }: ParsedRecord): boolean {
    const label = program ?? origin;
    return label === undefined ? this.#hasNameOfEtcd : ETCD_CONTAINER.test(label);
  }

  #countTrace(record: ParsedRecord): void {
    // The status of a pod quotes the last lines of a container that has failed.
    this.#hasKubernetesObjects ||= record.text.includes('"apiVersion":');
    if (!this.#hasKubernetesObjects) this.#traces += tracesOfEtcd(record);
  }
}
