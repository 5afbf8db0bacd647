import type { CallOptions } from '../../../client/caller.js';
import type { Client } from '../../../client/client.js';
import type * as rpc from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { LeaseSurvey } from '../leases/lease-survey.js';

/** Long enough for an election. */
const QUESTION_MILLIS = 15_000;
const SURVEY_LIMITS = { leases: 10_000, millis: 30_000 };

export interface LeaseTimes extends Omit<rpc.LeaseTimeToLiveResponse, 'TTL' | 'grantedTTL'> {
  /** Null for a lease in a file: only the leader's memory has the remaining time. */
  readonly TTL: number | null;
  /** Null if backups may lack it. */
  readonly grantedTTL: number | null;
}

/**
 * What a cluster stores beside its keys, as etcd's responses. A running cluster and its files
 * (`stored-state.ts`) both answer, so a command need not know which of them it reads.
 */
export interface ClusterState {
  members(linearizable: boolean): Promise<rpc.MemberListResponse>;
  leases(): Promise<rpc.LeaseLeasesResponse>;
  lease(id: bigint, withKeys: boolean): Promise<LeaseTimes>;
  leaseSurvey(): Promise<LeaseSurvey>;
  alarms(): Promise<rpc.AlarmResponse>;
  authStatus(): Promise<rpc.AuthStatusResponse>;
  users(): Promise<rpc.AuthUserListResponse>;
  user(name: string): Promise<rpc.AuthUserGetResponse>;
  roles(): Promise<rpc.AuthRoleListResponse>;
  role(name: string): Promise<rpc.AuthRoleGetResponse>;
}

export function liveState(client: Client, options: CallOptions): ClusterState {
  return {
    members: (linearizable) => client.cluster.memberList(linearizable, options),
    leases: () => client.lease.list(options),
    lease: (ID, keys) => client.lease.timeToLive({ ID, keys }, options),
    async leaseSurvey() {
      const { surveyCluster } = await import('../leases/lease-survey.js');
      const ids = (await client.lease.list(options)).leases.map(({ ID }) => ID);
      // Without a leader, etcd would keep a question waiting for ever.
      const limited = () => ({ ...options, deadlineMillis: client.deadlineIn(QUESTION_MILLIS) });
      return surveyCluster(client, ids, SURVEY_LIMITS, limited);
    },
    alarms: () => client.maintenance.alarmList(options),
    authStatus: () => client.auth.status(options),
    users: () => client.auth.userList(options),
    user: (name) => client.auth.userGet(name, options),
    roles: () => client.auth.roleList(options),
    role: (name) => client.auth.roleGet(name, options),
  };
}
