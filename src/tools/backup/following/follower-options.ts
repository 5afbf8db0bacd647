/**
 * The settings of the backup follower (`follower.ts`), which all its parts share, and its events.
 */

import type { Period } from '../../../base/period.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import type { CallOptions } from '../../../client/caller.js';
import type { Client } from '../../../client/client.js';
import type { BackupStore } from '../../stores/store.js';
import type { Archive } from '../included/archive-name.js';
import type { Manifest } from '../manifest.js';
import type { Protection } from '../plain-backups.js';
import type { Segment } from '../segments/segment.js';

/** What the backup follower reports, for the log of `backup follow`. */
export type FollowerEvent =
  | { readonly kind: 'backup'; readonly manifest: Manifest }
  | { readonly kind: 'following'; readonly backup: string; readonly revision: number }
  | { readonly kind: 'segment'; readonly segment: Segment }
  | { readonly kind: 'files'; readonly archive: Archive; readonly count: number }
  | {
      readonly kind: 'pruned';
      readonly backup: string;
      readonly action: 'remove' | 'remove-changes';
      readonly reason: string;
    }
  | { readonly kind: 'problem'; readonly problem: string };

export interface FollowerOptions extends Protection {
  readonly client: Pick<Client, 'kv' | 'caller' | 'lease' | 'maintenance' | 'auth' | 'cluster'>;
  /** Called before each watch, to direct the client to one member that has a leader. */
  readonly chooseMember?: (() => Promise<void>) | undefined;
  readonly store: BackupStore;
  readonly clock: Clock;
  /** Returns the metrics of the member that `client` talks to; empty if they cannot be read. */
  readonly readMetrics?: (() => Promise<string>) | undefined;
  /**
   * Makes a full backup. It must end when the signal is aborted.
   * @param leftBackup a backup whose stored changes the cluster is known not to continue
   */
  readonly backUp: (signal: AbortSignal, leftBackup: string | undefined) => Promise<Manifest>;
  /**
   * Called at each interval before its changes are published, and at the end.
   * @param revision the last one that has been received
   */
  readonly storeFiles?: ((backup: string, revision: number) => Promise<void>) | undefined;
  /** Returns the options, including the time limit, for a short call. */
  readonly callOptions: () => CallOptions;
  /** How long changes are collected before they are stored as a segment. */
  readonly intervalMillis: number;
  /** How long the backup follower retries if it cannot store anything. 0 or absent: for ever. */
  readonly giveUpMillis?: number | undefined;
  /** The period of which the store should keep every state. */
  readonly windowMillis?: number | undefined;
  /** Whether only backups that have had a drill are extended. `backUp` then makes such ones. */
  readonly needsDrill?: boolean | undefined;
  readonly onEvent: (event: FollowerEvent) => void;
  /** Called after each failure, and whenever the store is known to be up to date. */
  readonly onOutcome?: ((isSuccess: boolean) => void) | undefined;
  /**
   * Called with the newest period in which every state can be restored, whenever that may have
   * changed.
   */
  readonly onRestorable?: ((period: Period) => void) | undefined;
  /** Called when the backup follower has found a newer full backup of another program. */
  readonly onAdopted?: ((manifest: Manifest) => void) | undefined;
  /**
   * Called when the backup follower goes on with the cluster's latest full backup, whoever has made
   * it.
   */
  readonly onResumed?: ((manifest: Manifest) => void) | undefined;
  /** Called with each full backup, old or new, before changes are added to it. */
  readonly onExtending?: ((manifest: Manifest) => void) | undefined;
  /** Stops the backup follower, once it has stored what the cluster has committed until then. */
  readonly signal: AbortSignal;
}
