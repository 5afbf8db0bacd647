import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { addGrantorsOfAuditLogs } from './lease-grantors.js';
import { type LeaseSummary, summaryOf } from './lease-groups.js';
import type { LeaseSurvey } from './lease-survey.js';

/**
 * The work of `lease list --summary`.
 * @throws RpcError, ToolError, WalError, ErrnoException
 */
export async function summarizeLeases(
  state: { leaseSurvey(): Promise<LeaseSurvey> },
  auditLogs: readonly string[],
): Promise<LeaseSummary> {
  const survey = await state.leaseSurvey();
  await addGrantorsOfAuditLogs(survey.leases, nodeFs, auditLogs);
  return summaryOf(survey);
}
