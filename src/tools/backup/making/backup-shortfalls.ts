import type { Shortfall } from '../../../base/shortfall.js';
import { doubtShortfalls } from '../doubt.js';
import { lastDrillOf, type Manifest, v2Warning } from '../manifest.js';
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

/** Returns why a backup has not passed the drill that its job asks for. */
export function drillShortfalls(
  backup: Manifest,
  { drill }: Pick<BackupJob, 'drill'>,
): Shortfall[] {
  if (drill === undefined) return [];
  const last = lastDrillOf(backup);
  if (last === undefined) {
    // The last backup of a follower that is told to stop, or one that another job has made.
    const text = `the backup ${backup.name} is stored, but was not drilled`;
    return [{ kind: 'unchecked', text, hint: '"backup verify --drill" tests it.' }];
  }
  if (last.reason === undefined) return [];
  const reason = last.reason.replace(/^the drill failed: /, '');
  const text = `the drill of the backup ${backup.name} failed: ${reason}`;
  return [{ kind: 'failed-drill', text, hint: 'The backup is marked, and no other was removed.' }];
}
