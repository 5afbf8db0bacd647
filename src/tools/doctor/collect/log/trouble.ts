/** Decides whether one line of a server log tells of trouble, and whom that concerns. */

import type { Incoming, LogEvent } from '../../log-facts.js';
import {
  isConnectionError,
  isLaunchError,
  isProcessError,
  kindOf,
  type LogKind,
} from '../../log-messages.js';
import { detached, type LogRecord } from '../../server-log/record.js';

export type Trouble = Omit<LogEvent, 'count' | 'firstTime' | 'lastTime'>;

/** Of a longer message, only the beginning and the end are compared with the patterns. */
const MAX_SEARCHED_CHARACTERS = 4000;
const MAX_CACHED_TEXTS = 1000;

/** These quote settings or requests, in which a key or a value could look like any error. */
const QUOTING =
  /environment variable (?!is shadowed)|took too long|\btrace\[|request stats|failed to apply request "/;
/** The error comes last, after the request. etcd 3.6 logs nothing else about an alarm that stays. */
const REFUSED_WRITE = /^(?:etcdserver: )?failed to apply request.*(?<!["\\])etcdserver: no space$/s;
/** The only lines of the level "info" that can tell of trouble. */
const NOTABLE_INFO =
  /rejected connection|signal|new election|lost leader|flocked|data-dir used|not a member/;
/** Lines of the gRPC client within the server. */
const OF_A_CLIENT = /grpc: |retrying of unary invoker/;
/** A client has hung up on a watch or a keep-alive. */
const ENDED_STREAM = /(from|to) gRPC stream/;
/** Healthy members warn of these at each start, when a peer connects anew, and during an upgrade. */
const ROUTINE =
  /Running http and grpc|closed (an existing )?TCP streaming connection|simple token is not|check file permission|isn't recommended|[dD]eprecated|is not up-to-date|has a higher version|higher-versioned member|found invalid file|'data-dir' was empty|update storage version|Failed to detect storage schema/;
/** The messages with which a member reports that its own connection to another has failed. */
const OUTGOING =
  /prober |health check for peer|clock difference|became inactive|failed to dial|failed to reach the peer|request sent was ignored|get cluster response|resolv(e|ing) .*host|another history/i;
const PEER_FIELDS = ['remote-peer-id', 'peer-id', 'remote-member-id', 'follower-peer-id'];
const PEER_IN_TEXT = /\b(?:peer|member|dial|remote)[ []([0-9a-f]{8,16})\b/;
const DETAIL_FIELDS = ['error', 'environment-variable', 'alarm', 'clock-drift', 'panic'];

/** A member in trouble repeats a few messages thousands of times. */
const kinds = new Map<string, LogKind | undefined>();

export function troubleIn(record: LogRecord): Trouble | undefined {
  if (isRefusedWrite(record))
    return {
      kind: 'no-space',
      text: 'failed to apply request: etcdserver: no space',
      isFatal: false,
    };
  if (!mayTellOfTrouble(record)) return undefined;
  const text = messageWithDetails(record);
  const kind = cachedKindOf(text);
  const incoming = incomingOf(record);
  if (incoming !== undefined) {
    // The sender chooses parts of such a line, such as the server name.
    return kind && isConnectionError(kind) ? { kind, text, isFatal: false, incoming } : undefined;
  }
  if (record.level === 'fatal')
    return { kind: kind && isProcessError(kind) ? kind : 'fatal', text, isFatal: true };
  if (kind === undefined) return undefined;
  if (isProcessError(kind)) return { kind, text, isFatal: endsProcess(kind, record) };
  if (isConnectionError(kind) && !OUTGOING.test(record.message)) return undefined;
  return {
    kind,
    text,
    isFatal: false,
    peerId: kind === 'no-leader' ? undefined : peerIdIn(record),
  };
}

export function messageWithDetails(record: LogRecord): string {
  const details =
    record.format === 'zap' ? DETAIL_FIELDS.flatMap((name) => record.field(name) || []) : [];
  return shortened([record.message, ...details].join(': '), MAX_SEARCHED_CHARACTERS);
}

/** Whether a line is a warning or an error about the member itself, and not about a client. */
export function isOwnWarning(record: LogRecord): boolean {
  const { level, message } = record;
  if (level !== 'warn' && level !== 'error') return false;
  if (ROUTINE.test(message)) return false;
  return mayTellOfTrouble(record) && !ENDED_STREAM.test(message) && !incomingOf(record);
}

/** etcd 3.4 logs each failed connection as an error. Other rules judge whether those last. */
export function isAboutConnection({ message }: LogRecord): boolean {
  return OUTGOING.test(message) || /^rafthttp: failed to (read|write|find member) /.test(message);
}

/** Cuts the middle out of a long text. etcd puts the root cause at the end of an error. */
export function shortened(text: string, length: number): string {
  return text.length <= length
    ? text
    : `${text.slice(0, length / 2)} ... ${text.slice(-length / 2)}`;
}

/** Returns the id of the other member that a line is about. */
export function peerIdIn(record: LogRecord): string | undefined {
  const id =
    PEER_FIELDS.map((name) => record.field(name)).find(Boolean) ??
    PEER_IN_TEXT.exec(record.message)?.[1];
  return id !== undefined && /^[0-9a-f]{2,16}$/.test(id) ? id : undefined;
}

function isRefusedWrite(record: LogRecord): boolean {
  return (
    record.message.includes('failed to apply') && REFUSED_WRITE.test(messageWithDetails(record))
  );
}

function mayTellOfTrouble({ level, message }: LogRecord): boolean {
  if (level === 'debug') return false;
  if (level === 'info' && !NOTABLE_INFO.test(message)) return false;
  return level === 'fatal' || !(QUOTING.test(message) || OF_A_CLIENT.test(message));
}

/** Whether the process ends with a message, although that does not have the level "fatal". */
function endsProcess(kind: string, { format, message }: LogRecord): boolean {
  if (isLaunchError(kind))
    return format === 'plain' || /verify(ing)? flags|architecture/.test(message);
  return (
    kind === 'removed' ||
    (kind === 'out-of-memory' && format === 'plain') ||
    message.startsWith('the member has failed')
  );
}

export function incomingOf(record: LogRecord): Incoming | undefined {
  const { message } = record;
  if (
    /request (cluster ID mismatch|version incompatibility)|failed version compatibility/.test(
      message,
    )
  ) {
    return { port: 'peer', sender: undefined };
  }
  if (!message.includes('rejected connection')) return undefined;
  const address = record.field('remote-addr') ?? / from "([^"]*)"/.exec(message)?.[1] ?? '';
  const sender = /^\[?([\da-f.:]{2,45}?)\]?:\d+$/.exec(address)?.[1];
  const port = (['peer', 'client'] as const).find((side) =>
    message.endsWith(`on ${side} endpoint`),
  );
  // Only the peer port compares a certificate with the sender's address.
  const isPeerCheck = record.text.includes('does not match any of DNSNames');
  return { port: port ?? (isPeerCheck ? 'peer' : 'unknown'), sender };
}

function cachedKindOf(text: string): LogKind | undefined {
  if (kinds.has(text)) return kinds.get(text);
  if (kinds.size >= MAX_CACHED_TEXTS) kinds.clear();
  const kind = kindOf(text);
  kinds.set(detached(text), kind);
  return kind;
}
