/**
 * Derives a member's status and the list of members from its metrics and its JSON gateway, without a
 * login. The doctor falls back on this when the gRPC calls for them fail.
 */

import { type PlainValue, parseJson } from '../../../base/plain-value.js';
import { formatId } from '../../../member/membership/member.js';
import { listAt, textAt, valueAt } from '../../decoding/object-fields.js';
import type { MemberFacts, ServerStatus } from '../facts.js';
import { labelOf, memberIdOf, type Samples, total } from '../series/metrics.js';

/**
 * Derives the status of a leaderless member from its metrics. Returns undefined if the member has a
 * leader or the metrics lack this information. This is needed with authentication: nobody can log
 * in without a leader, so the Status call is refused.
 */
export function leaderlessStatus(samples: Samples): ServerStatus | undefined {
  const memberId = memberIdOf(samples);
  if (memberId === undefined || samples.etcd_server_has_leader !== 0) return undefined;
  const number = (name: string) => total(samples, name) ?? 0;
  return {
    memberId,
    clusterId: '',
    leaderId: '',
    version: labelOf(samples, 'etcd_server_version', 'server_version') ?? '',
    revision: number('etcd_debugging_mvcc_current_revision'),
    committedIndex: number('etcd_server_proposals_committed_total'),
    appliedIndex: number('etcd_server_proposals_applied_total'),
    databaseBytes: number('etcd_mvcc_db_total_size_in_bytes'),
    usedBytes: number('etcd_mvcc_db_total_size_in_use_in_bytes'),
    alarms: [],
  };
}

/** Returns the members that a server knows, from its metrics. Only their ids are filled in. */
export function membersIn(samples: Samples): readonly MemberFacts[] {
  const own = memberIdOf(samples);
  const peers = Object.entries(samples).flatMap(([name, value]) => {
    // A removed member keeps its series, with the value 0.
    if (value === 0) return [];
    return /^etcd_network_known_peers\{.*Remote="(\w+)"/.exec(name)?.[1] ?? [];
  });
  // Include the server itself.
  return [...new Set(own === undefined ? [] : [own, ...peers])].map((id) => {
    return { id, name: '', peerUrls: [], clientUrls: [], isLearner: false };
  });
}

/** Returns the members in an answer of the JSON gateway, or undefined if it is something else. */
export function membersInJson(body: string): readonly MemberFacts[] | undefined {
  const listed = listAt(parseJson(body) as PlainValue, 'members');
  const hasId = (member: PlainValue): boolean => /^\d+$/.test(textAt(member, 'ID') ?? '');
  if (listed.length === 0 || !listed.every(hasId)) return undefined;
  return listed.map((member) => ({
    id: formatId(BigInt(textAt(member, 'ID') ?? 0)),
    name: textAt(member, 'name') ?? '',
    peerUrls: listAt(member, 'peerURLs').map(String),
    clientUrls: listAt(member, 'clientURLs').map(String),
    isLearner: valueAt(member, 'isLearner') === true,
  }));
}
