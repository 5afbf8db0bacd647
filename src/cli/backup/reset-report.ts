import type { ResetCheck } from '../../tools/backup/restore/check-backups.js';
import type { UnpackFlags } from '../sources/source-flags.js';
import { keyFlagsOf } from './restore-words.js';

/** Returns what `backup verify` says about a cluster that has come back empty. */
export function resetReport(
  { problem, timeline, dataTimeline, advice }: ResetCheck,
  location: string,
  flags: UnpackFlags,
): { readonly message: string; readonly hint: string; readonly json: string } {
  const keyFlags = keyFlagsOf(flags);
  const command = ['etcdkit', 'backup', 'restore', location, ...keyFlags, '--to=restored.etcd'];
  const json = JSON.stringify({ reset: { timeline, data_timeline: dataTimeline, problem } });
  return { message: problem, hint: advice({ command, keyFlags }), json };
}
