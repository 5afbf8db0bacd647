/** Parses one line, whichever of etcd's formats it has. */

import { fieldIn, fieldsIn } from './json-fields.js';
import { parseLogTime } from './log-time.js';
import type { LogFields, LogLevel, LogRecord } from './record.js';

/** The beginning of a JSON line exactly as etcd writes it. Other JSON takes a slower path. */
const ZAP_HEAD =
  /^\{"level":"(\w+)","ts":"([^"]+)",(?:"logger":"[^"]*",)?(?:"caller":"([^"]*)",)?"msg":"([^"\\]*)"/;
/** A full disk may cut etcd's last line off before its message. */
const CUT_FATAL_HEAD = /^\{"level":"(?:fatal|panic)"[^}]*$/;
/** Time, level, logger and caller. Pasting may have turned the tabs between them into spaces. */
const CONSOLE_HEAD =
  /^(\d\S{9,40})\s+(debug|info|warn|error|dpanic|panic|fatal)\s+(?:(?:[\w.-]{1,40}\s+)?(\S{1,200}\.(?:\w\w:\d+|ts))\s+)?/i;
const CAPNSLOG_HEAD = /^(?:(\d{4}-\d\d-\d\d [\d:.]{8,18}) )?([CFEWNIDT]) \| /;
/** In etcd 3.4, Raft has a logger of its own. */
const RAFT_HEAD = /^raft(\d{4}\/\d\d\/\d\d [\d:.]{8,18}) ([A-Z]+): /;
/** k3s and RKE2 write their own lines with logrus. */
export const LOGRUS_HEAD = /^time="([^"]{19,40})" level=(\w+) /;
export const GO_CRASH = /^(panic|fatal error|SIG(ABRT|BUS|FPE|ILL|QUIT|SEGV|SYS|TRAP)): /;
/** systemd or Compose says that a process has ended, but not with success, SIGINT or SIGTERM. */
export const FAILED_EXIT =
  /^(?:\S+\.service: [Mm]ain process exited, code=\w+, status=|exited with code )(?!(?:0|130|143|2\/INT|15\/TERM)\b)/;
/** The format of Kubernetes' programs. */
export const KLOG_HEAD = /^[IWEF]\d{4} \d/;

const LEVEL_NAMES: Readonly<Record<LogLevel, readonly string[]>> = {
  debug: ['debug', 'd', 't'],
  info: ['info', 'i', 'n'],
  warn: ['warn', 'warning', 'w'],
  error: ['error', 'dpanic', 'e'],
  fatal: ['fatal', 'panic', 'critical', 'alert', 'emergency', 'c', 'f'],
};
const LEVELS = new Map(
  Object.entries(LEVEL_NAMES).flatMap(([level, names]) =>
    names.map((name) => [name, level as LogLevel] as const),
  ),
);

export class ParsedRecord implements LogRecord {
  time: number | undefined = undefined;
  /** The time in the line itself. */
  ownTime: number | undefined = undefined;
  format: LogRecord['format'] = 'plain';
  level: LogLevel | undefined = undefined;
  message: string;
  readonly text: string;
  program: string | undefined = undefined;
  origin: string | undefined = undefined;
  /** The file of source code that has written a zap line. */
  caller: string | undefined = undefined;
  /** The time of the envelope, if that has neither year nor zone. */
  syslogTime: string | undefined = undefined;
  /** Whether the line is JSON that begins exactly as etcd's does. */
  readonly hasUsualHead: boolean;
  isCut = false;
  /** The part of the line that has the fields. */
  #json = '{}';
  #fields: LogFields | undefined = undefined;

  constructor(text: string) {
    this.text = text;
    this.message = text;
    const head = ZAP_HEAD.exec(text);
    this.hasUsualHead = head !== null;
    if (head === null) {
      this.#parseOtherFormats(text);
    } else {
      this.#setHead('zap', head[2], head[1], head[4] ?? '');
      this.caller = head[3];
      this.#json = text;
    }
    this.isCut = this.#json[this.#json.length - 1] !== '}';
  }

  get fields(): LogFields {
    this.#fields ??= fieldsIn(this.#json);
    return this.#fields;
  }

  /** In etcd 3.4, Raft's times are rounded down to whole seconds. */
  get hasRoundedTime(): boolean {
    return this.format === 'capnslog' && this.time === this.ownTime && this.text.startsWith('raft');
  }

  field(name: string): string | undefined {
    return fieldIn(this.#json, name);
  }

  #parseOtherFormats(text: string): void {
    if (KLOG_HEAD.test(text)) {
      if (text.startsWith('F')) this.level = 'fatal';
      return;
    }
    const capnslog = CAPNSLOG_HEAD.exec(text) ?? RAFT_HEAD.exec(text);
    if (capnslog !== null) {
      this.#setHead('capnslog', capnslog[1], capnslog[2], text.slice(capnslog[0].length));
      return;
    }
    const brace = text.search(/\{ ?"/);
    const json = brace < 0 ? '{}' : text.slice(brace);
    const columns = CONSOLE_HEAD.exec(text);
    const message = fieldIn(json, 'msg') ?? (CUT_FATAL_HEAD.test(text) ? text : undefined);
    if (columns !== null) {
      const words = text.slice(columns[0].length, brace < 0 ? text.length : brace);
      this.#setHead('zap', columns[1], columns[2], words.trimEnd());
      this.caller = columns[3];
      this.#json = json;
    } else if (message !== undefined) {
      this.#setHead('zap', fieldIn(json, 'ts'), fieldIn(json, 'level'), message);
      this.caller = fieldIn(json, 'caller');
      this.#json = json;
    } else if (FAILED_EXIT.test(text)) {
      this.level = 'error';
    } else {
      const logrus = LOGRUS_HEAD.exec(text);
      this.#setHead('plain', logrus?.[1], GO_CRASH.test(text) ? 'fatal' : logrus?.[2], text);
    }
  }

  #setHead(
    format: LogRecord['format'],
    time: string | undefined,
    level: string | undefined,
    message: string,
  ): void {
    this.format = format;
    this.time = time === undefined ? undefined : parseLogTime(time);
    this.ownTime = this.time;
    if (level !== undefined) this.level = LEVELS.get(level) ?? LEVELS.get(level.toLowerCase());
    this.message = message;
  }
}
