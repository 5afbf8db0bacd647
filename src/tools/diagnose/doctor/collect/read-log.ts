import type { Readable } from 'node:stream';
import { stripVTControlCharacters } from 'node:util';
import { nodeClock } from '../../../../base/platform/time/node-clock.js';
import { LOG_MESSAGES } from '../log-messages.js';
import type { LogEvent, LogFacts } from '../start-facts.js';
import { withoutSecrets } from './settings/secrets.js';

/** Only this much of the end of a log is read. */
export const LOG_TAIL_BYTES = 2 * 1024 * 1024;
/** A pipe that has not ended by then, such as that of `journalctl -f`, is judged as far as it came. */
const MAX_READ_MILLIS = 10_000;
/** etcd's line with its whole configuration has about 3 kB. */
const MAX_LINE_CHARACTERS = 16 * 1024;
/** Only this much of a message is searched, and only the first part of it is shown. */
const MAX_SEARCHED_CHARACTERS = 2000;
const MAX_SHOWN_CHARACTERS = 300;

const START = /^Running: ?$|etcd Version: |^starting an etcd server/;
const READY = /ready to serve client requests/;
const FATAL = /\bpanic: |\bfatal error: |\d [CF] \| /;
/** The line of a library or of systemd, or etcd 3.4's plain format. */
const PLAIN_ETCD = /\betcd|\braft\b|\d [A-Z] \| /;
/** These lines quote settings or requests, in which any text may stand. */
const QUOTING = /environment variable (?!is shadowed)|took too long|^trace\[|request stats/;

export interface LogTail {
  readonly text: string;
  readonly hasEnded: boolean;
}

/** Returns the last {@link LOG_TAIL_BYTES} of a stream. */
export async function tailOf(stream: Readable): Promise<LogTail> {
  let chunks: Buffer[] = [];
  let bytes = 0;
  const end = nodeClock.monotonicMillis() + MAX_READ_MILLIS;
  const tail = () => Buffer.concat(chunks).subarray(-LOG_TAIL_BYTES);
  let timer: { cancel(): void } | undefined;
  const hasEnded = await new Promise<boolean>((resolve, reject) => {
    timer = nodeClock.setTimer(MAX_READ_MILLIS, () => resolve(false));
    stream.on('error', reject).on('end', () => resolve(true));
    stream.on('data', (chunk: Buffer | string) => {
      chunks.push(Buffer.from(chunk));
      bytes += chunk.length;
      if (bytes > 4 * LOG_TAIL_BYTES) [chunks, bytes] = [[tail()], LOG_TAIL_BYTES];
      // A stream that always has data at hand would keep the timer waiting.
      if (nodeClock.monotonicMillis() > end) resolve(false);
    });
  }).finally(() => {
    timer?.cancel();
    stream.destroy();
  });
  return { text: textOf(tail()), hasEnded };
}

/** A tail has no byte order mark, so the UTF-16 of PowerShell is recognized by its zeros. */
function textOf(bytes: Buffer): string {
  const isWide = bytes.length % 2 === 0 && bytes.at(-1) === 0 && bytes.at(-2) !== 0;
  return bytes.toString(isWide ? 'utf16le' : 'utf8');
}

interface LogLine {
  /** The message, followed by its error. */
  readonly text: string;
  readonly isFatal: boolean;
  /** Empty for a line that is not JSON. */
  readonly fields: Readonly<Record<string, unknown>>;
}

/**
 * Finds the trouble in the end of a log.
 * @param secrets the secret values among the member's settings
 */
export function logFacts(source: string, tail: LogTail, secrets: readonly string[]): LogFacts {
  const events = new Map<string, LogEvent>();
  const identity: { memberId?: string; name?: string; version?: string } = {};
  let isOfEtcd = false;
  let hasRestarted = false;
  for (const written of tail.text.replaceAll('\u00a0', ' ').split(/[\r\n]+/)) {
    const line = parseLine(stripVTControlCharacters(written.slice(-MAX_LINE_CHARACTERS)));
    const text = line.text.slice(0, MAX_SEARCHED_CHARACTERS);
    isOfEtcd ||= 'caller' in line.fields || 'msg' in line.fields || PLAIN_ETCD.test(text);
    Object.assign(identity, identityIn(line));
    if (START.test(text)) hasRestarted = true;
    if (READY.test(text)) events.clear();
    const kind = kindOf(text, line);
    if (kind === undefined) continue;
    // The trouble of an earlier run counts only as long as the last one has had none.
    if (hasRestarted) events.clear();
    hasRestarted = false;
    const shown = withoutSecrets(text, secrets);
    const cut = shown.length > MAX_SHOWN_CHARACTERS ? '...' : '';
    events.delete(kind);
    events.set(kind, { kind, text: shown.slice(0, MAX_SHOWN_CHARACTERS) + cut });
  }
  const seconds = MAX_READ_MILLIS / 1000;
  const omission = tail.hasEnded ? undefined : `the rest of the log: no end after ${seconds} s`;
  isOfEtcd ||= events.size > 0;
  return { source, isOfEtcd, ...identity, events: [...events.values()], omission };
}

function kindOf(text: string, { isFatal, fields }: LogLine): string | undefined {
  if (QUOTING.test(text) && !isFatal && !LOG_MESSAGES['shadowed-variable'].test(text)) {
    return undefined;
  }
  const known = Object.entries(LOG_MESSAGES).find(([, pattern]) => pattern.test(text))?.[0];
  // etcd looks for files that need not exist, and says so.
  const isChatter = known === 'missing-file' && (fields.level === 'info' || / I \| /.test(text));
  return isChatter ? undefined : (known ?? (isFatal ? 'fatal' : undefined));
}

/** Unwraps a line of Docker, the journal or a container runtime, and reads etcd's fields. */
function parseLine(line: string): LogLine {
  const start = line.indexOf('{"');
  const fields = start < 0 ? undefined : objectIn(line.slice(start));
  if (fields === undefined) {
    // The journal and container runtimes put the time and the origin before the message.
    const text = line.replace(/^.{0,100}?(\[\d+\]: | std(out|err) [FP] )/, '').trim();
    return { text, isFatal: FATAL.test(text), fields: {} };
  }
  const wrapped = fields.log ?? fields.MESSAGE;
  if (typeof wrapped === 'string') return parseLine(wrapped.trimEnd());
  // With --log-format=console, the level and the message stand before the fields.
  const [, level = fields.level, , message = fields.msg] = line.slice(0, start).split('\t');
  const parts = [message, fields.error, fields['environment-variable']];
  return {
    text: parts.filter((part) => typeof part === 'string' && part !== '').join(': '),
    isFatal: /^(fatal|panic)$/i.test(String(level)),
    fields,
  };
}

function objectIn(text: string): LogLine['fields'] | undefined {
  try {
    return JSON.parse(text);
  } catch {
    // The line was cut off, or only has a brace in it. Its text is searched as it is.
    return undefined;
  }
}

function identityIn({ text, fields }: LogLine) {
  const valid = (value: unknown, pattern: RegExp) =>
    typeof value === 'string' && pattern.test(value) ? value : undefined;
  const start = text.slice(0, MAX_SEARCHED_CHARACTERS);
  const memberId = valid(
    fields['local-member-id'] ?? /(?:re)?starting member (\w+) in cluster/.exec(start)?.[1],
    /^[0-9a-f]{2,16}$/,
  );
  const name = valid(
    'data-dir' in fields ? fields.name : /embed: name = (.*)/.exec(start)?.[1],
    /^[\w.-]{1,253}$/,
  );
  const version = valid(
    fields['etcd-version'] ?? /etcd Version: (\S+)/.exec(start)?.[1],
    /^3\.\d+\.\d+$/,
  );
  return { ...(memberId && { memberId }), ...(name && { name }), ...(version && { version }) };
}
