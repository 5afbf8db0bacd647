import type { LogFields, Logger } from '../../base/logger.js';

/** A line of the log of a real etcd. */
export interface LogEntry {
  /** etcd's level, or `text` for a line that is no JSON, such as one of a panic. */
  readonly level: string;
  readonly message: string;
  readonly caller: string | undefined;
  readonly fields: LogFields;
}

/** The first line of what Go prints when it refuses a flag, or when it crashes. */
const OPENS_FAILURE =
  /^(flag (provided|needs)|bad flag|invalid (boolean )?value|panic:|fatal error:)/;
const FATAL_LEVELS = ['fatal', 'panic', 'dpanic'];

export function parseLogLine(line: string): LogEntry {
  const text: LogEntry = { level: 'text', message: line, caller: undefined, fields: {} };
  if (!line.startsWith('{"level":')) return text;
  try {
    const { level, msg, caller, ts: _time, ...fields } = JSON.parse(line, keepingIds);
    return { level: String(level), message: String(msg), caller, fields };
  } catch (error) {
    // A member that is killed may leave half a line.
    if (error instanceof SyntaxError) return text;
    throw error;
  }
}

/** An id has 64 bits, which a number would round. */
function keepingIds(_name: string, value: unknown, parsed?: { readonly source?: string }): unknown {
  const isRounded = typeof value === 'number' && !Number.isSafeInteger(value);
  return isRounded && /^-?\d+$/.test(parsed?.source ?? '') ? BigInt(parsed?.source ?? 0) : value;
}

/** Writes an entry to the log that all members share. */
export function passOn(member: Logger, { level, message, caller, fields }: LogEntry): void {
  const { logger: part, ...rest } = fields;
  const named = typeof part === 'string' ? member.named(part) : member;
  const logger = caller === undefined ? named : named.at(caller);
  if (level === 'debug' || level === 'info' || level === 'warn') logger[level](message, rest);
  else logger[FATAL_LEVELS.includes(level) ? 'fatal' : 'error'](message, rest);
}

/** Finds the line of a log that best explains why the member has ended. */
export class ExitReason {
  #fatal: string | undefined;
  #lastProblem: string | undefined;

  add({ level, message, fields: { error } }: LogEntry): void {
    const text = error === undefined ? message : `${message}: ${error}`;
    if (FATAL_LEVELS.includes(level) || (level === 'text' && OPENS_FAILURE.test(message))) {
      this.#fatal ??= text;
    } else if (level === 'text' ? /^\S/.test(message) : level !== 'debug' && error !== undefined) {
      this.#lastProblem = text;
    }
  }

  /** @param wasKilled whether a signal has ended it, for which an earlier complaint is no reason */
  text(wasKilled: boolean): string {
    return this.#fatal ?? (wasKilled ? undefined : this.#lastProblem) ?? 'its log gives no reason';
  }
}

/**
 * What a member says of itself in its log. Unlike an answer to a question, this is known as soon
 * as it is so, without a quorum, and without a request that would show in the member's metrics.
 */
export class LoggedState {
  /** Raft's word for it, such as `leader`. Empty before Raft has started. */
  role = '';
  term = 0;
  /** In hexadecimal. */
  clusterId = '';
  id: bigint | undefined;
  servesPeers = false;
  servesClients = false;
  /** The log tells only when this changes. */
  requiresLogin = false;
  readonly #removedIds: Set<bigint>;

  /** @param removedIds gets the ids of the members that are removed from the cluster */
  constructor(removedIds: Set<bigint>) {
    this.#removedIds = removedIds;
  }

  add({ message, fields }: LogEntry): void {
    const [, role, term] = /^[0-9a-f]+ became (\S+) at term (\d+)$/.exec(message) ?? [];
    if (role !== undefined) [this.role, this.term] = [role, Number(term)];
    if (/^(re)?starting local member$/.test(message)) {
      this.clusterId = String(fields['cluster-id']);
      this.id = BigInt(`0x${fields['local-member-id']}`);
    }
    if (message === 'removed member')
      this.#removedIds.add(BigInt(`0x${fields['removed-remote-peer-id']}`));
    if (message === 'enabled authentication') this.requiresLogin = true;
    if (message === 'disabled authentication') this.requiresLogin = false;
    this.servesPeers ||= message === 'serving peer traffic';
    this.servesClients ||= message.startsWith('serving client traffic');
  }
}
