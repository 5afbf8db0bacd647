import type { Shortfall } from '../../../base/shortfall.js';
import { doubtShortfalls } from '../doubt.js';
import { type Manifest, v2Warning } from '../manifest.js';

export interface AcceptedShortfalls {
  /** Whether the user knows that the cluster's keys of the v2 API are in no backup. */
  readonly withoutV2Keys?: boolean | undefined;
}

/** Returns the reasons for which a backup that is stored does not stand for its whole cluster. */
export function backupShortfalls(
  backup: Pick<Manifest, 'name' | 'doubt' | 'imported' | 'omits_v2_keys'>,
  { withoutV2Keys }: AcceptedShortfalls,
): Shortfall[] {
  const text = withoutV2Keys ? undefined : v2Warning(backup);
  const hint = '--without-v2-keys accepts a backup without them.';
  const omitted: Shortfall[] = text === undefined ? [] : [{ kind: 'left-out', text, hint }];
  return [...doubtShortfalls(backup), ...omitted];
}
