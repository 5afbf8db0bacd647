import type { Logger } from '../../base/logger.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { MemberDirectories } from '../../member/bootstrap/directories.js';
import { formatId } from '../../member/membership/member.js';
import { readRecords } from '../../storage/wal/record-reader.js';
import { decodeWalIdentity, RecordType } from '../../storage/wal/record-types.js';
import { haveWal, listSegments } from '../../storage/wal/segments.js';
import { WalError } from '../../storage/wal/wal-error.js';
import { type EndpointClients, failureOf, noContact } from './endpoint-clients.js';
import { JoinError } from './join-error.js';

export interface IdentityCheck {
  readonly fs: Fs;
  readonly logger: Logger;
  readonly directories: MemberDirectories;
  readonly clients: EndpointClients;
  /** The endpoints of `--join` without this member's own. */
  readonly endpoints: readonly string[];
  /** Whether data of another cluster stops the start, instead of causing a warning. */
  readonly refuses: boolean;
}

/**
 * Compares the cluster of a data directory with the cluster at the endpoints of `--join`. Changes
 * nothing on disk, so etcd can still use a directory that is refused. Silence is only a warning,
 * because all members of a cluster may be starting.
 * @returns false if the data is not known to belong to that cluster
 * @throws JoinError
 */
export async function confirmCluster(check: IdentityCheck): Promise<boolean> {
  const { fs, logger, directories, clients, endpoints } = check;
  if (!(await haveWal(fs, directories.wal))) return true;
  const own = await loggedClusterId(check);
  if (own === undefined || endpoints.length === 0) return false;
  const survey = await clients.survey(endpoints);
  if (survey.contacts.length === 0) {
    logger.warn(
      '--join is ignored, because this member already has data; that data may belong to another cluster',
      { 'cluster-id': formatId(own), reason: failureOf(noContact(survey)) },
    );
    return false;
  }
  const stranger = survey.contacts.find(({ clusterId }) => clusterId !== own);
  if (stranger === undefined) return true;
  const reason = `${directories.data} has the data of the cluster ${formatId(own)}, but ${stranger.endpoint} is the cluster ${formatId(stranger.clusterId)}`;
  if (check.refuses && survey.contacts.every(({ clusterId }) => clusterId !== own)) {
    throw new JoinError(
      `${reason}; to join, use an empty data directory; to serve this data, leave out --join and --replace`,
    );
  }
  logger.warn('--join names another cluster, and is ignored', { reason });
  return false;
}

/** Returns undefined if the log is too damaged to tell. Opening the member reports the damage. */
async function loggedClusterId({ fs, logger, directories }: IdentityCheck) {
  let clusterId: bigint | undefined;
  try {
    const newest = (await listSegments(fs, directories.wal, logger)).slice(-1);
    await readRecords(fs, directories.wal, newest, ({ type, data }) => {
      if (type === RecordType.Metadata) ({ clusterId } = decodeWalIdentity(data));
    });
  } catch (error) {
    if (!(error instanceof WalError)) throw error;
  }
  return clusterId;
}
