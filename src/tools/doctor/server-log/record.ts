/** What the reader of server logs hands to those who interpret them. */

export type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'fatal';

export type LogFields = Readonly<Record<string, unknown>>;

/** One line of a server log, without what a journal or a container runtime has put around it. */
export interface LogRecord {
  /**
   * In ms since 1970. A line without a time, such as one of a stack trace, has that of the line
   * before it. A time without a zone is taken as local time.
   */
  readonly time: number | undefined;
  /** `zap` is etcd's JSON or console format, `capnslog` the text of etcd 3.4, `plain` all else. */
  readonly format: 'zap' | 'capnslog' | 'plain';
  /** A panic counts as `fatal`. Undefined if the line states no level. */
  readonly level: LogLevel | undefined;
  /** zap's `msg`, capnslog's text with its package (`etcdmain: ...`), or the whole plain line. */
  readonly message: string;
  /** The whole line, as the program wrote it. */
  readonly text: string;
  /** The program that the journal names for the line, such as `etcd`, `k3s` or `systemd`. */
  readonly program: string | undefined;
  /** Whether the end of a JSON line is missing. The fields before the cut can still be read. */
  readonly isCut: boolean;
  /** All fields of a zap line. The first use parses the line, so avoid it for frequent messages. */
  readonly fields: LogFields;
  /** Returns a string, number or boolean field as text, without parsing the whole line. */
  field(name: string): string | undefined;
}

/**
 * The lines of one member, which may come from several files. The reader fills in the properties
 * as it learns them, so they are final only when the reading has ended.
 */
export interface MemberLog {
  /** The files, oldest first; `-` is standard input. */
  readonly sources: string[];
  /** The pod, container or host that is named before each line. */
  origin?: string | undefined;
  name?: string | undefined;
  /** In hexadecimal. The latest one, if the member was replaced. */
  memberId?: string | undefined;
  firstTime?: number | undefined;
  lastTime?: number | undefined;
  /** Set if no line is surely etcd's. Such a log can show a problem, but not that all is well. */
  isFragment?: boolean;
  /** Set if a file that may have the member's newest lines could not be read. */
  isEndUnread?: boolean;
}

/** Gets the records of each member once, in the order of time. */
export type RecordListener = (record: LogRecord, log: MemberLog) => void;

/**
 * Copies a text that is to be kept. The texts of a record are slices of a large block of the file,
 * and V8 keeps the whole block for as long as one slice lives.
 */
export function detached(text: string): string {
  return Buffer.from(text).toString();
}
