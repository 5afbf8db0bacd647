import { nodeFs } from '../../../base/platform/files/node-fs.js';
import type { ClusterState } from '../cluster-state/cluster-state.js';
import { addGrantorsOfAuditLogs } from './lease-grantors.js';
import { type LeaseSummary, summaryOf } from './lease-groups.js';

/**
 * The work of `lease list --summary`.
 * @throws RpcError, ToolError, WalError, ErrnoException
 */
export async function summarizeLeases(
  state: ClusterState,
  auditLogs: readonly string[],
): Promise<LeaseSummary> {
  const survey = await state.leaseSurvey();
  await addGrantorsOfAuditLogs(survey.leases, nodeFs, auditLogs);
  return summaryOf(survey);
}
