import type { Shortfall } from '../../../base/shortfall.js';
import { doubtShortfalls } from '../doubt.js';
import { type Manifest, v2Warning } from '../manifest.js';
import type { BackupJob } from './job.js';

/** Returns the reasons for which a backup that is stored does not stand for its whole cluster. */
export function backupShortfalls(
  backup: Pick<Manifest, 'name' | 'doubt' | 'imported' | 'omits_v2_keys'>,
  { withoutV2Keys }: Pick<BackupJob, 'withoutV2Keys'>,
): Shortfall[] {
  const text = withoutV2Keys ? undefined : v2Warning(backup);
  const hint = '--without-v2-keys accepts a backup without them.';
  const omitted: Shortfall[] = text === undefined ? [] : [{ kind: 'left-out', text, hint }];
  return [...doubtShortfalls(backup), ...omitted];
}
