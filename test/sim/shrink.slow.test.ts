import { afterEach, expect, it } from 'vitest';
import { SEEDED_BUGS } from './bugs.js';
import { shrink } from './shrink.js';
import { runSeed, SimulationError } from './simulation.js';

let removeBug = (): void => {};
afterEach(() => removeBug());

it('finds a simpler profile that still fails, and reports how to reproduce the failure', async () => {
  const bug = SEEDED_BUGS.find(({ name }) => name === 'lose an event');
  removeBug = bug?.plant() ?? removeBug;
  for (let seed = 1; ; seed++) {
    const error = await runSeed(seed).then(
      () => undefined,
      (failure: unknown) => failure,
    );
    if (!(error instanceof SimulationError)) continue;
    const { profile, error: shrunk } = await shrink(seed, error);
    // Which simplifications keep the failure depends on the seed, but it needs its watchers.
    expect(Object.keys(profile)).not.toEqual([]);
    expect(profile.watchers).toBeUndefined();
    expect(shrunk.message).toContain('watch streams');
    expect(shrunk.message).toContain(`ETCDKIT_SCALE=0 ETCDKIT_SEED=${seed} ETCDKIT_SIM_PROFILE='{`);
    await expect(runSeed(seed, { profile, isVerbose: true })).rejects.toThrow(shrunk.message);
    return;
  }
});
