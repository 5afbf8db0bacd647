import { sleep } from '../../base/platform/time/real-timers.js';
import { ToolError } from '../../base/tool-error.js';
import { freePorts } from '../loopback.js';
import type { MemberSet } from '../member.js';
import { type MembersContext, provide } from '../provisions.js';
import { TestSettings } from '../settings.js';
import { TestNetwork } from '../test-network.js';
import { OwnMember } from './own-member.js';
import { TestClock } from './test-clock.js';

const POLL_MILLIS = 1;
const FAULTS_OF_CONNECTIONS = ['disconnect', 'blackhole', 'half-open', 'drop-reply'];

/**
 * Prepares members that are etcdkit's server, in this process.
 * @throws Error if a setting is invalid
 */
export async function ownMembers(context: MembersContext): Promise<MemberSet> {
  const { request, droppedReply } = context;
  const settings = new TestSettings(request);
  const { names, clientPorts, isOnDisk, isSelfContained, keepsData } = settings;
  const anyPorts = request.members === 'standalone' ? [] : names.map(() => 0);
  const peerPorts = (await freePorts([...clientPorts, ...anyPorts])).slice(clientPorts.length);
  const network = new TestNetwork(new Map(peerPorts.map((port, at) => [port, names[at] ?? ''])));
  const provisions = await provide(context, settings, network, peerPorts);
  const { configs, admitConnection, certificates, loggerOf } = provisions;
  const clock: TestClock = new TestClock(
    () => members.length === 1 && !members[0]?.local?.pendingRequests,
  );
  const { skipsSyncs = false } = request;
  const shared = { clock, droppedReply, isOnDisk, isSelfContained, skipsSyncs, admitConnection };
  const members = configs.map((config) => {
    const connectPeer = network.connectFrom(config.name);
    return new OwnMember({ ...shared, config, logger: loggerOf(config.name), connectPeer });
  });
  return {
    members,
    network,
    keepsData,
    tls: certificates?.client,
    clock,
    requirePossible: (fault, millis) => requirePossible(members, fault, millis),
    elect: () => elect(members.filter(({ isUp }) => isUp)),
    async expireTokens() {
      for (const member of members) member.expireTokens();
    },
  };
}

function requirePossible(members: readonly OwnMember[], fault: string, millis: number): void {
  const configs = members.map(({ config }) => config);
  if (fault === 'slow-disk' && millis > 0 && configs.some(({ unsafeNoFsync }) => unsafeNoFsync))
    throw new ToolError('failed', 'with --unsafe-no-fsync no write waits for the disk');
  // Other threads and node:http2 take connections out of the reach of faults.
  const hidesSockets = configs.some((each) => each.threads || each.grpcTransport === 'grpc-js');
  if (hidesSockets && FAULTS_OF_CONNECTIONS.includes(fault)) {
    const message = 'this fault does not work with --threads or --grpc-transport=grpc-js';
    throw new ToolError('failed', message);
  }
}

/** Lets one of the starting members campaign as soon as all can vote. A single one does so itself. */
async function elect(members: readonly OwnMember[]): Promise<void> {
  const canVote = ({ local }: OwnMember): boolean =>
    local !== undefined && local.appliedIndex >= local.committedIndex;
  while (members.length > 1 && members.every(({ isUp, local }) => isUp && !local?.leaderId)) {
    if (members.every(canVote)) return members[0]?.local?.campaign();
    await sleep(POLL_MILLIS);
  }
}
