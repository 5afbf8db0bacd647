import type { LocalMember } from '../member/local-member.js';
import { type FollowConfig, followFlagsRefusal } from './config/follow-config.js';
import type { ServerConfig } from './config/server-config.js';
import type { OpenFollowerOptions } from './open-follower.js';
import type { Following } from './services/following.js';
import type { Shutdown } from './shutdown.js';

export interface FollowingSetup extends Omit<OpenFollowerOptions, 'follow' | 'maxRequestBytes'> {
  readonly config: ServerConfig;
  readonly shutdown: Shutdown;
  readonly readOnlyReason?: string | undefined;
}

/**
 * Begins to follow the source of `--follow`, and loads the code for that only then. Call it when the
 * member has caught up with its cluster, whose log may pass through all phases.
 * @returns undefined without `--follow`
 * @throws Error if the flags do not fit the data
 */
export async function startFollowing(setup: FollowingSetup): Promise<Following | undefined> {
  const { member, shutdown } = setup;
  const { follow, maxRequestBytes } = setup.config;
  if (setup.readOnlyReason !== undefined) return undefined;
  requireFitting(member, follow);
  // Another member may begin to follow later.
  member.following.onChange(() => {
    try {
      requireFitting(member, follow);
    } catch (error) {
      shutdown.fail(error);
    }
  });
  if (follow === undefined) return undefined;
  const { openFollower } = await import('./open-follower.js');
  const { follower, jobs } = await openFollower({ ...setup, follow, maxRequestBytes });
  for (const job of jobs) {
    job.start();
    shutdown.cleanups.add(() => job.stop());
  }
  return follower;
}

function requireFitting(member: LocalMember, follow: FollowConfig | undefined): void {
  const { isActive, isPromoted, state } = member.following;
  if (!isActive && !isPromoted) {
    if (follow === undefined || member.store.currentRevision === 1) return;
    throw new Error('--follow needs a new cluster, and this one has keys of its own');
  }
  const refusal = followFlagsRefusal(follow, state.prefixes, isPromoted);
  if (refusal !== undefined) throw new Error(refusal);
}
