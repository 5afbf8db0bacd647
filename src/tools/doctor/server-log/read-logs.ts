/**
 * The intake of server logs (not WALs). It ends with each member's records in the order of time, and
 * an account of what was not read. `../DESIGN.md` describes its steps.
 */

import type { Readable } from 'node:stream';
import { LineSplitter } from '../../../base/line-splitter.js';
import { Spool } from '../../../base/platform/files/spool.js';
import {
  filesAt,
  openStream,
  type StreamedFile,
} from '../../../base/platform/files/streamed-files.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { ToolError } from '../../../base/tool-error.js';
import type { Chunks } from '../../archives/layers.js';
import { MAX_ARCHIVED_FILES, UnpackBudget, UnpackRefusal } from '../../archives/refusal.js';
import type { SavedAlarm } from '../facts.js';
import { Account } from './account.js';
import { alarmsIn, mayBeEtcdctlOutput } from './etcdctl-output.js';
import { parseFile, textOf } from './file-formats.js';
import { FileStreams } from './file-streams.js';
import { LineParser } from './line-parser.js';
import { type LogFile, walk } from './log-files.js';
import { membersOf } from './member-logs.js';
import { merged } from './merge.js';
import { MetricPages, type PageStore } from './metric-pages.js';
import { untilCaughtUp } from './pipe.js';
import type { MemberLog, RecordListener } from './record.js';
import type { Section, SectionStore } from './section.js';

/** More of etcd's lines than this wait in a temporary file until they can be ordered. */
const MAX_MEMORY_BYTES = 48 * 1024 * 1024;
/** What etcdctl prints about a cluster is shorter. */
const MAX_OUTPUT_BYTES = 128 * 1024;
const QUOTED_CHARACTERS = 40;
const SPACE = 0x20;

export interface ReadLogsOptions {
  /** What the path `-` stands for. */
  readonly stdin: Readable;
  /** The limit for what is unpacked from one file. */
  readonly maxUnpackedBytes?: number | undefined;
  /** Default: {@link MAX_MEMORY_BYTES}. */
  readonly maxMemoryBytes?: number;
  /** Gets the bytes of the files that have been read, and of all files. */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
}

interface Saved extends PageStore {
  readonly alarms: SavedAlarm[];
}

type Store = SectionStore & Saved;

interface Outcome extends Saved {
  /** The paths that were read whole, and have no line of etcd. */
  readonly withoutEtcd: readonly string[];
}

/** A file, and the paths by which the user has named it or a directory above it. */
type Input = StreamedFile & { readonly namedBy: string[] };

/**
 * Passes each of etcd's records in some logs to a reader, once.
 * @param newReader may be called twice; the reader that is returned counts
 * @throws ToolError if a limit is exceeded, and the system's error if a path cannot be read
 */
export async function readServerLogs<Reader extends { readonly add: RecordListener }>(
  paths: readonly string[],
  newReader: () => Reader,
  options: ReadLogsOptions,
): Promise<Outcome & { readonly reader: Reader }> {
  const { maxMemoryBytes = MAX_MEMORY_BYTES } = options;
  const inputs = await findInputs(paths);
  if (inputs.length === 1 && (inputs[0]?.size ?? 0) > maxMemoryBytes) {
    const reader = newReader();
    const found = await readIfOrdered(inputs, (record, log) => reader.add(record, log), options);
    if (found !== undefined) return { reader, ...found, withoutEtcd: pathsWithout(paths, inputs) };
  }
  const store = newStore(options);
  try {
    const relevant = await readInputs(inputs, store, options);
    const reader = newReader();
    replay(store, (record, log) => reader.add(record, log));
    const { account, pages, alarms } = store;
    return { reader, account, pages, alarms, withoutEtcd: pathsWithout(paths, relevant) };
  } finally {
    store.spool.close();
  }
}

/** Does the same as {@link readServerLogs} for the lines of one file that are in memory. */
export function readLogText(text: string, listener: RecordListener, source = '-'): void {
  const store = newStore({ maxMemoryBytes: Number.POSITIVE_INFINITY });
  const streams = new FileStreams(source, true, store);
  const parser = new LineParser(streams);
  const splitter = new LineSplitter((line) => parser.add(line));
  splitter.add(Buffer.from(text));
  splitter.end();
  parser.end();
  streams.endPart();
  replay(store, listener);
}

/**
 * Most large files are one member's log in order, which needs no temporary copy. This passes the
 * records on while it reads them, and returns undefined as soon as the file proves to be otherwise.
 */
async function readIfOrdered(
  inputs: readonly Input[],
  listener: RecordListener,
  options: ReadLogsOptions,
): Promise<Saved | undefined> {
  const log: MemberLog = { sources: [] };
  let first: Section | undefined;
  const store = newStore(options, (record, section) => {
    first ??= section;
    const isElsewhere =
      section.stream !== first.stream || (section !== first && !section.beginsWithStart);
    if (isElsewhere || store.sections.length > 1) throw new NeedsOrdering();
    listener(record, log);
  });
  try {
    await readInputs(inputs, store, options);
    const [member] = store.sections.length === 1 ? membersOf(store.sections, store.account) : [];
    if (member === undefined) return undefined;
    Object.assign(log, member.log(store.account));
    return { account: store.account, pages: store.pages, alarms: store.alarms };
  } catch (error) {
    if (error instanceof NeedsOrdering) return undefined;
    throw error;
  } finally {
    store.spool.close();
  }
}

class NeedsOrdering extends ToolError {
  constructor() {
    super('invalid-input', "the file is not one member's log in chronological order");
  }
}

function newStore(
  { maxMemoryBytes = MAX_MEMORY_BYTES }: Partial<ReadLogsOptions>,
  passOn?: SectionStore['passOn'],
): Store {
  return {
    spool: new Spool(maxMemoryBytes),
    account: new Account(),
    sections: [],
    pages: [],
    alarms: [],
    passOn,
    latestTime: 0,
  };
}

function replay({ sections, account }: SectionStore, listener: RecordListener): void {
  for (const member of membersOf(sections, account)) {
    const log = member.log(account);
    for (const record of merged(member.sections, account)) listener(record, log);
  }
}

function pathsWithout(paths: readonly string[], inputs: readonly Input[]): readonly string[] {
  const covered = new Set(inputs.flatMap(({ namedBy }) => namedBy));
  return paths.filter((path) => !covered.has(path));
}

async function findInputs(paths: readonly string[]): Promise<readonly Input[]> {
  const stdin: StreamedFile = { path: '-', identity: '-', size: undefined, isPipe: true };
  const inputs = new Map<string, Input>();
  for (const path of paths) {
    for await (const file of path === '-' || path === '/dev/stdin' ? [stdin] : filesAt(path)) {
      const input = inputs.get(file.identity) ?? { ...file, namedBy: [] };
      input.namedBy.push(path);
      if (inputs.set(file.identity, input).size > MAX_ARCHIVED_FILES) {
        throw new ToolError('invalid-input', `${path} has more than ${MAX_ARCHIVED_FILES} files`, {
          hint: "name the directories or files that have etcd's logs",
        });
      }
    }
  }
  return [...inputs.values()];
}

/** Returns the inputs that have lines of etcd, or may have some that were not read. */
async function readInputs(
  inputs: readonly Input[],
  store: Store,
  options: ReadLogsOptions,
): Promise<readonly Input[]> {
  const { account, sections, pages, alarms } = store;
  const findings = () => sections.length + pages.length + alarms.length + account.unreadCount;
  const total = inputs.reduce((sum, { size = 0 }) => sum + size, 0);
  let done = 0;
  const onBytes = (count: number): void => {
    done += count;
    options.onProgress?.(Math.min(done, total), total);
  };
  const relevant: Input[] = [];
  for (const input of inputs) {
    const { path, size, namedBy, modifiedMillis: time = nodeClock.wallMillis() } = input;
    const file: LogFile = {
      name: path,
      path: size === undefined ? undefined : path,
      isNamed: path === '-' || namedBy.includes(path),
      chunks: size === undefined ? pipedChunks(input, store, options) : fileChunks(input, onBytes),
    };
    const before = findings();
    const budget = new UnpackBudget(options.maxUnpackedBytes);
    try {
      await walk(file, {
        account,
        budget,
        read: (each, start) => readFile(each, start, time, store),
      });
    } catch (error) {
      throw error instanceof UnpackRefusal ? error.about(path) : error;
    }
    if (findings() > before) relevant.push(input);
  }
  return relevant;
}

async function readFile(
  { name, isNamed, chunks }: LogFile,
  start: Buffer,
  fileTime: number,
  store: Store,
): Promise<void> {
  const streams = new FileStreams(name, isNamed, store);
  const pages = new MetricPages(name, fileTime, store);
  let lastByte = 0;
  const head: Buffer[] = [];
  const headBytes = mayBeEtcdctlOutput(name, isNamed) ? MAX_OUTPUT_BYTES : 0;
  let size = 0;
  async function* watched(): Chunks {
    for await (const chunk of chunks) {
      lastByte = chunk.at(-1) ?? lastByte;
      if (size < headBytes) head.push(Buffer.from(chunk.subarray(0, headBytes - size)));
      size += chunk.length;
      yield chunk;
    }
  }
  try {
    await parseFile(start, watched(), new LineParser(streams, pages));
  } finally {
    pages.end(lastByte <= SPACE);
    streams.endPart();
  }
  const alarms = streams.hasEtcd ? [] : alarmsIn(textOf(Buffer.concat(head)));
  if (alarms.length > 0) {
    store.alarms.push(...alarms.map((kind) => ({ kind, source: name })));
  } else if (streams.hasUnknownFormat && streams.hasEtcd) {
    store.account.addUnread(
      `a part of ${name === '-' ? 'the log' : name}`,
      'it has etcd log lines in an unknown format',
    );
  } else if (streams.hasUnknownFormat) {
    const beginning = textOf(start).slice(0, QUOTED_CHARACTERS).replace(/\s+/g, ' ');
    const reason = /^[[{]/.test(beginning)
      ? 'unknown format, or too large for one JSON document'
      : 'unknown format';
    store.account.addUnread(name, `${reason}; it begins: ${beginning}`);
  } else if (!streams.hasEtcd && !pages.hasEtcd && !isNamed) {
    store.account.addWithoutEtcd(name);
    if (start.length > 0) store.account.skippedFiles++;
  }
}

async function* fileChunks(file: StreamedFile, onBytes: (count: number) => void): Chunks {
  for await (const chunk of openStream(file)) {
    onBytes(chunk.length);
    yield chunk;
  }
}

async function* pipedChunks(
  file: StreamedFile,
  store: SectionStore,
  { stdin }: ReadLogsOptions,
): Chunks {
  const stream = file.path === '-' ? stdin : openStream(file);
  const onLeft = (reason: string, isCatchingUp: boolean): void => {
    if (isCatchingUp) store.account.addUnread(file.path, reason);
    else store.account.remarks.push(`the rest of the log: ${reason}`);
  };
  try {
    yield* untilCaughtUp(stream, () => store.latestTime, onLeft);
  } finally {
    stream.destroy();
  }
}
