import { many } from '../../../base/counted.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import type { Shortfall } from '../../../base/shortfall.js';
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
): Promise<{ readonly summary: LeaseSummary; readonly shortfalls: readonly Shortfall[] }> {
  const survey = await state.leaseSurvey();
  await addGrantorsOfAuditLogs(survey.leases, nodeFs, auditLogs);
  const { unread = 0, weight } = survey;
  const subject = many(Math.round(unread * weight), 'lease has', 'leases have');
  const text = `${weight > 1 ? 'about ' : ''}${subject} keys that this user may not read; each is counted with one key, and without its prefix`;
  return { summary: summaryOf(survey), shortfalls: unread > 0 ? [{ kind: 'unread', text }] : [] };
}
