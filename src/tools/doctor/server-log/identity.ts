/** Reads from a line which member has written it. Most lines do not say. */

import { detached, type LogRecord } from './record.js';

export interface Identity {
  memberId?: string | undefined;
  name?: string | undefined;
  peerUrl?: string | undefined;
}

/** The name and the id of every server that is started without flags. */
const DEFAULTS: readonly string[] = ['default', '8e9e05c52164694d'];
/** Most lines of a large log are these. They never have the id, so searching them is wasted. */
export const OF_A_REQUEST = /^(?:apply request|trace|request stats)/;
const ID_IN_TEXT =
  /^(?:etcdserver: )?(?:re)?starting member (\w+) in cluster|^(?:raft.node: |raft: )?([0-9a-f]{12,16}) (?:became|elected|lost|changed|is starting) /;
const NAME_IN_TEXT = /^(?:embed: |etcdserver: )?(?:name = |published \{Name:)(\S*)/;

export function memberIdIn(record: LogRecord): string | undefined {
  if (record.isCut) return undefined;
  const inText = ID_IN_TEXT.exec(record.message);
  const id = record.field('local-member-id') ?? inText?.[1] ?? inText?.[2];
  return id !== undefined && /^[0-9a-f]{2,16}$/.test(id) ? id : undefined;
}

/** Returns what the lines of a start and of a shutdown say, besides the id. */
export function namesIn(record: LogRecord): Identity | undefined {
  if (record.isCut) return undefined;
  const { message, text } = record;
  const hasFields = message === 'starting an etcd server' || message === 'closing etcd server';
  const name = hasFields ? record.field('name') : NAME_IN_TEXT.exec(message)?.[1];
  if (name === undefined || !/^[\w.-]{1,253}$/.test(name)) return undefined;
  const url = /advertise-peer-urls": ?\["([^"]{1,300})"/.exec(text)?.[1];
  const isDefault = url === undefined || url === 'http://localhost:2380';
  return { name: detached(name), peerUrl: isDefault ? undefined : detached(url) };
}

/**
 * Compares the authors of two runs that followed each other. One match is enough: a member that is
 * added again keeps its name, and one that is renamed keeps its id or its URL.
 */
export function compareIdentities(a: Identity, b: Identity): 'same' | 'different' | 'unknown' {
  const comparable = (['memberId', 'name', 'peerUrl'] as const).filter(
    (key) => a[key] !== undefined && b[key] !== undefined,
  );
  if (comparable.some((key) => a[key] === b[key] && !DEFAULTS.includes(a[key] ?? '')))
    return 'same';
  if (comparable.some((key) => a[key] !== b[key])) return 'different';
  return comparable.length > 0 ? 'same' : 'unknown';
}

export function updateIdentity(identity: Identity, newer: Identity): void {
  identity.memberId = newer.memberId ?? identity.memberId;
  identity.name = newer.name ?? identity.name;
  identity.peerUrl = newer.peerUrl ?? identity.peerUrl;
}
