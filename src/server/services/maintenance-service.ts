import { errorMessage } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import { ETCD_VERSION } from '../../base/version.js';
import { carryOutDowngrade } from '../../member/admin/downgrade-requests.js';
import type { LocalMember } from '../../member/local-member.js';
import { statusErrors } from '../../member/status-errors.js';
import type { RpcMethod } from '../../protocol/grpc/transport.js';
import {
  AlarmRequest,
  AlarmRequest_AlarmAction,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../protocol/proto/services.js';
import type { Callers } from './callers.js';
import type { Following } from './following.js';
import { serverStreamMethod, unaryMethod } from './methods.js';
import type { ServingStatus } from './serving-status.js';
import { sendSnapshot } from './snapshot-stream.js';

/**
 * The service etcdserverpb.Maintenance.
 * @param serving reports NOT_SERVING during a defragmentation; if undefined, the serving status
 *   stays unchanged
 * @param hashProgram the program of the thread that hashes large snapshots
 */
export function maintenanceService(
  member: LocalMember,
  callers: Callers,
  logger: Logger,
  serving: ServingStatus | undefined,
  following?: Following,
  hashProgram?: URL,
): RpcMethod[] {
  const { maintenance: definitions } = SERVICES;
  return [
    unaryMethod(definitions.status, async (_request, context) => {
      await callers.known(context);
      return status(member, following);
    }),
    unaryMethod(definitions.alarm, async (request, context) => {
      const isQuestion = request.action === AlarmRequest_AlarmAction.GET;
      const caller = await (isQuestion ? callers.known(context) : callers.admin(context));
      // GET requests go through the Raft log, too, so that they return every previously
      // acknowledged alarm.
      const payload = AlarmRequest.encode(request).finish();
      const { alarms } = await member.propose('alarm', request, payload, caller);
      return { header: member.header(), alarms: [...alarms] };
    }),
    unaryMethod(definitions.defragment, async (_request, context) => {
      await callers.admin(context);
      const work = () => defragment(member, logger);
      await (serving === undefined ? work() : serving.suspend('defrag is active', work));
      // etcd sends no header here.
      return { header: undefined };
    }),
    unaryMethod(definitions.hash, async (_request, context) => {
      await callers.admin(context);
      const header = member.header();
      return { header, hash: await member.store.hashBackend() };
    }),
    unaryMethod(definitions.hashKV, async ({ revision }, context) => {
      await callers.admin(context);
      const result = await member.store.hashKeyValues(revision);
      return {
        header: member.header(result.currentRevision),
        hash: result.hash,
        compactRevision: result.compactRevision,
        hashRevision: result.revision,
      };
    }),
    unaryMethod(definitions.moveLeader, async ({ targetID }, context) => {
      await callers.admin(context);
      member.requireLocalLeader();
      await member.transferLeadership(targetID);
      return { header: undefined };
    }),
    serverStreamMethod(definitions.snapshot, async (_request, stream) => {
      await callers.admin(stream.context);
      await sendSnapshot(member, stream, logger, hashProgram);
    }),
    unaryMethod(definitions.downgrade, async (request, context) => {
      await callers.admin(context);
      const version = await carryOutDowngrade(member, logger, request);
      return { header: member.header(), version };
    }),
  ];
}

async function defragment(member: LocalMember, logger: Logger): Promise<void> {
  logger.info('starting defragment');
  try {
    await member.defragment();
  } catch (error) {
    logger.warn('failed to defragment', { error: errorMessage(error) });
    throw error;
  }
  logger.info('finished defragment');
}

function status(member: LocalMember, following: Following | undefined) {
  const size = member.backend.size();
  return {
    header: member.header(),
    version: ETCD_VERSION,
    dbSize: size.allocated,
    dbSizeInUse: size.inUse,
    dbSizeQuota: member.quota.bytes,
    leader: member.leaderId,
    raftIndex: member.committedIndex,
    raftAppliedIndex: member.appliedIndex,
    raftTerm: member.term,
    isLearner: member.isLearner,
    storageVersion: member.storageVersion,
    downgradeInfo: {
      enabled: member.cluster.downgradeTarget !== undefined,
      targetVersion: member.cluster.downgradeTarget ?? '',
    },
    errors: [...statusErrors(member), ...(following?.errors ?? [])],
    follow: following?.status,
  };
}
