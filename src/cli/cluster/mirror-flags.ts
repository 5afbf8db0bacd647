import { boolFlag, type Flags, type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import { EMPTY_HINT } from '../args/empty-values.js';
import type { ParsedArguments } from '../args/flag-set.js';
import { badArguments } from '../exit.js';

/** The flags that etcdkit adds to `make-mirror`. */
export const TRACKING_FLAGS = {
  checkpoint: valueFlag(
    'string',
    '',
    "key in the destination that records the mirror's progress, so that it can resume",
    { mayBeEmpty: false },
  ),
  'with-leases': boolFlag(
    'copy the leases of the keys, and renew them while the source has them (default: with --checkpoint, --delete-extra, --once or --verify)',
  ),
  'delete-extra': boolFlag('delete keys under the prefix that only the destination has'),
  once: boolFlag('exit when the destination has caught up'),
  verify: boolFlag('only list the keys that differ; with --once, do so after copying'),
};

export type TrackingFlags = FlagValues<typeof TRACKING_FLAGS>;

/**
 * Whether one of etcdkit's own flags is set. Any of them selects the implementation that keeps
 * track of the revision up to which it has copied the source (`tracked-mirror.ts`). Without them,
 * the command behaves like that of etcdctl.
 */
export function isTracked(flags: TrackingFlags): boolean {
  const { checkpoint, once, verify } = flags;
  return checkpoint !== '' || once || verify || flags['with-leases'] || flags['delete-extra'];
}

/** @throws CommandFailure if the flags cannot be used together */
export function checkTrackingFlags(
  flags: TrackingFlags,
  { given, givenEmpty }: Pick<ParsedArguments<Flags>, 'given' | 'givenEmpty'>,
): void {
  if (given.has('rev')) {
    throw badArguments(
      '--rev cannot be used with --checkpoint, --with-leases, --delete-extra, --once or --verify',
      {
        hint: 'leave it out: with these flags, keys that the destination has are not written again',
      },
    );
  }
  const empty = [...givenEmpty].find((name) => name === 'prefix' || name === 'dest-prefix');
  if (flags['delete-extra'] && empty !== undefined) {
    throw badArguments(`--${empty} must not be empty with --delete-extra`, { hint: EMPTY_HINT });
  }
}
