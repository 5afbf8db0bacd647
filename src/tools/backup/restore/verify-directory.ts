import type { Logger } from '../../../base/logger.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { ToolError } from '../../../base/tool-error.js';
import type { MemberTarget } from '../../files/snapshot-restore/data-directories.js';
import { examineMember } from '../../replay/examination/examine-member.js';
import { problemsIn } from '../../replay/examination/finding.js';

/**
 * Checks that the log and the database of a restored directory are consistent, with the messages of
 * etcd's own verification (etcd: server/verify/verify.go). Like that, it reads no keys.
 * @throws ToolError, ErrnoException
 */
export async function verifyDirectory(member: MemberTarget, logger: Logger): Promise<void> {
  const { directory: dataDirectory, walDirectory } = member;
  const fields = { 'data-dir': dataDirectory };
  logger.info('verification of persisted state', fields);
  const { findings } = await examineMember(nodeFs, { dataDirectory, walDirectory, isOfLog: true });
  const problems = problemsIn(findings).map(({ text, etcdText }) => etcdText ?? text);
  if (problems.length > 0) {
    const error = problems.join('; ');
    logger.error('verification of persisted state failed', { ...fields, error });
    throw new ToolError('failed', error);
  }
  logger.info('verification of persisted state successful', fields);
}
