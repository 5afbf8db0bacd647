import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { Message, MessageType } from '../../protocol/proto/gen/raftpb/raft.js';
import { MIN_CLUSTER_VERSION } from '../../server/peers/peer-version.js';
import type { LoggedState } from './etcd-log.js';

/**
 * Tells a follower to start an election now, with the message by which a leader hands over its
 * role. No timeout has to be shortened for that. The message names the follower's present term, so
 * Raft ignores it if an election has begun meanwhile.
 * @param socketPath where the member listens for peers
 * @throws Error if the member does not take the message
 */
export async function askToCampaign(
  socketPath: string,
  version: string,
  { id, term, clusterId }: LoggedState,
): Promise<void> {
  const message = Message.create({ type: MessageType.MsgTimeoutNow, from: id, to: id, term });
  const headers = {
    'X-Etcd-Cluster-ID': clusterId,
    'X-Server-Version': version,
    'X-Min-Cluster-Version': MIN_CLUSTER_VERSION,
  };
  const call = request({ socketPath, method: 'POST', path: '/raft', headers, agent: false });
  const [response] = (await once(call.end(Message.encode(message).finish()), 'response')) as [
    IncomingMessage,
  ];
  response.resume();
  if (response.statusCode !== 204) throw new Error(`HTTP status ${response.statusCode}`);
}
