import { isError } from '../../base/errors.js';
import type { LogFields, LogLevel } from '../../base/logger.js';
import { MINUTE } from '../../base/period.js';
import { safeJsonString } from '../../base/plain-value.js';
import { BASIC_COLOURS, NO_COLOURS } from '../../base/platform/colours.js';

/** One log line before it is formatted. */
interface LogEntry {
  readonly level: LogLevel;
  /** Milliseconds since the Unix epoch. */
  readonly timeMillis: number;
  /** Empty for the root logger. */
  readonly loggerName: string;
  readonly caller: string;
  readonly message: string;
  readonly fields: LogFields | undefined;
  /** The stack trace. It is set only for errors that do not end the process. */
  readonly stack: string | undefined;
}

/** Formats an entry as text that ends with a newline. */
export type LogEncoder = (entry: LogEntry) => string;

/** One JSON object per line, with etcd's keys in etcd's order. */
export const encodeJson: LogEncoder = (entry) => {
  const { level, loggerName, stack } = entry;
  let line = `{"level":"${level}","ts":"${timestamp(entry.timeMillis)}"`;
  if (loggerName !== '') line += `,"logger":${JSON.stringify(loggerName)}`;
  line += `,"caller":${JSON.stringify(entry.caller)},"msg":${JSON.stringify(entry.message)}`;
  if (entry.fields !== undefined) {
    for (const [key, value] of Object.entries(entry.fields)) {
      line += `,${JSON.stringify(key)}:${jsonText(value, COMPACT)}`;
    }
  }
  if (stack !== undefined) line += `,"stacktrace":${JSON.stringify(stack)}`;
  return `${line}}\n`;
};

/**
 * Columns separated by tabs, with the fields as one JSON object. A stack trace follows on separate
 * lines.
 */
export const encodeConsole: LogEncoder = (entry) => {
  const columns = [timestamp(entry.timeMillis), entry.level];
  if (entry.loggerName !== '') columns.push(entry.loggerName);
  columns.push(entry.caller, entry.message);
  if (entry.fields !== undefined && Object.keys(entry.fields).length > 0) {
    columns.push(jsonText(entry.fields, SPACED));
  }
  const line = columns.join('\t');
  return entry.stack === undefined ? `${line}\n` : `${line}\n${entry.stack}\n`;
};

/**
 * Creates the encoder for terminals: time of day, level, message, `key=value`.
 * @param hasColours colour the level by severity, and dim less important parts
 */
export function terminalEncoder(hasColours: boolean): LogEncoder {
  const chalk = hasColours ? BASIC_COLOURS : NO_COLOURS;
  const { dim } = chalk;
  const levels: Readonly<Record<LogLevel, (text: string) => string>> = {
    debug: chalk.gray,
    info: chalk.green,
    warn: chalk.yellow,
    error: chalk.red,
    dpanic: chalk.magenta,
    panic: chalk.magenta,
    fatal: chalk.bold.red,
  };
  return (entry) => {
    const time = dim(localTime(entry.timeMillis).slice(11, 23));
    const level = levels[entry.level](entry.level.toUpperCase().padEnd(5));
    const name = entry.loggerName === '' ? '' : `${dim(`${entry.loggerName}:`)} `;
    const fields = Object.entries(entry.fields ?? {}).map(([key, value]) => {
      const text = plainText(value) ?? jsonText(value, COMPACT);
      return ` ${dim(`${key}=`)}${/[\s"\p{Cc}\p{Cf}]/u.test(text) ? safeJsonString(text) : text}`;
    });
    const line = `${time} ${level} ${name}${entry.message}${fields.join('')}`;
    return entry.stack === undefined ? `${line}\n` : `${line}\n${dim(entry.stack)}\n`;
  };
}

/** Formats local time as `2006-01-02T15:04:05.000000Z0700`: six digits, no colon in the zone. */
function timestamp(timeMillis: number): string {
  const offsetMinutes = -new Date(timeMillis).getTimezoneOffset();
  const micros = Math.floor((timeMillis % 1) * 1000);
  const digits = String(micros).padStart(3, '0');
  return localTime(timeMillis) + digits + zone(offsetMinutes);
}

/** Formats local time as `2006-01-02T15:04:05.000`. */
function localTime(timeMillis: number): string {
  const offsetMinutes = -new Date(timeMillis).getTimezoneOffset();
  return new Date(timeMillis + offsetMinutes * MINUTE).toISOString().slice(0, 23);
}

function zone(offsetMinutes: number): string {
  if (offsetMinutes === 0) return 'Z';
  const minutes = Math.abs(offsetMinutes);
  const hours = String(Math.floor(minutes / 60)).padStart(2, '0');
  return `${offsetMinutes < 0 ? '-' : '+'}${hours}${String(minutes % 60).padStart(2, '0')}`;
}

/** Depth up to which objects are printed; deeper values are converted to strings. */
const MAX_DEPTH = 8;

interface JsonStyle {
  readonly comma: string;
  readonly colon: string;
}

const COMPACT: JsonStyle = { comma: ',', colon: ':' };
const SPACED: JsonStyle = { comma: ', ', colon: ': ' };

/** Formats any value as JSON. Never throws. */
function jsonText(value: unknown, style: JsonStyle, depth = 0): string {
  const plain = plainText(value);
  if (plain !== undefined) return JSON.stringify(plain);
  if (value === undefined || value === null) return 'null';
  if (typeof value === 'number') {
    return Number.isFinite(value) ? String(value) : JSON.stringify(nonFinite(value));
  }
  if (typeof value === 'boolean' || typeof value === 'bigint') return String(value);
  if (typeof value !== 'object' || depth >= MAX_DEPTH) return JSON.stringify(String(value));
  if (Array.isArray(value)) {
    return `[${value.map((item) => jsonText(item, style, depth + 1)).join(style.comma)}]`;
  }
  const entries = value instanceof Map ? [...value] : Object.entries(value);
  const parts = entries.map(
    ([key, item]) => JSON.stringify(String(key)) + style.colon + jsonText(item, style, depth + 1),
  );
  return `{${parts.join(style.comma)}}`;
}

function nonFinite(value: number): string {
  if (Number.isNaN(value)) return 'NaN';
  return value > 0 ? '+Inf' : '-Inf';
}

/** Returns the text of values that are printed as strings; undefined for all other values. */
function plainText(value: unknown): string | undefined {
  if (typeof value === 'string') return value;
  if (isError(value)) return value.message;
  if (value instanceof Date) return timestamp(value.getTime());
  if (value instanceof Uint8Array) return Buffer.from(value).toString('base64');
  return undefined;
}
