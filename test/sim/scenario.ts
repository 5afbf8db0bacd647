import { IS_ONE_SEED } from '../support/scale.js';
import type { SimulatedMember } from './member.js';
import type { Profile } from './profile.js';
import type { Scene } from './scene.js';
import { runSeed } from './simulation.js';

/** Three members with the server's default settings, and nothing that happens by itself. */
const QUIET: Partial<Profile> = {
  members: 3,
  watchers: 0,
  faults: [],
  keysAtOnce: 0,
  heartbeatMillis: 100,
  electionTicks: 10,
  preVote: true,
  clockDrift: 0,
  snapshotCount: 10_000,
  snapshotCatchUpEntries: 5000,
  walSegmentBytes: 262_144,
  leaseCheckpointMillis: undefined,
};

/** In a cluster of one, only the first exists. */
export type Three = readonly [SimulatedMember, SimulatedMember, SimulatedMember];
type Script = (scene: Scene, members: Three) => Promise<void>;

/** Runs a script on members that have not started yet. */
export async function onNewCluster(script: Script, changes: Partial<Profile> = {}): Promise<void> {
  await runSeed(changes.seed ?? 1, {
    profile: { ...QUIET, ...changes },
    isVerbose: IS_ONE_SEED,
    script: (scene) => script(scene, scene.members as Three),
  });
}

/** Runs a script on members that serve and are idle. It gets the leader first. */
export function onCluster(script: Script, changes: Partial<Profile> = {}): Promise<void> {
  return onNewCluster(async (scene, members) => {
    await scene.serve(...members);
    await scene.sleep(200);
    const rank = (member: SimulatedMember): number => (member === scene.leader ? 0 : 1);
    const sorted: readonly SimulatedMember[] = members.toSorted((a, b) => rank(a) - rank(b));
    await script(scene, sorted as Three);
  }, changes);
}
