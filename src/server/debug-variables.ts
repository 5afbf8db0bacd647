import { commandLine } from '../base/platform/process/command-line.js';
import type { LocalMember } from '../member/local-member.js';
import { formatId } from '../member/membership/member.js';

/** The names that Go's Raft library gives to the roles, indexed by role number. */
const ROLE_NAMES = ['StateFollower', 'StateCandidate', 'StateLeader', 'StatePreCandidate'];

/** Returns the variables of `/debug/vars` under etcd's names. */
export function debugVariables(
  member: LocalMember,
  descriptorLimit: number | undefined,
): Readonly<Record<string, unknown>> {
  const { heapUsed, heapTotal, rss } = process.memoryUsage();
  return {
    cmdline: commandLine(),
    file_descriptor_limit: descriptorLimit ?? 0,
    memstats: { Alloc: heapUsed, Sys: rss, HeapAlloc: heapUsed, HeapSys: heapTotal },
    'raft.status': raftVariables(member),
  };
}

function raftVariables(member: LocalMember) {
  const status = member.raftStatus();
  const progress = [...status.progress].map(([id, { match, next, text }]) => {
    const [state] = text.split(' ');
    return [formatId(id), { match, next, state }];
  });
  return {
    id: formatId(status.id),
    term: status.term,
    vote: formatId(status.vote),
    commit: status.commit,
    lead: formatId(status.lead),
    raftState: ROLE_NAMES[status.role],
    applied: status.applied,
    progress: Object.fromEntries(progress),
    leadtransferee: formatId(status.leadTransferee),
  };
}
