import type { Profile } from './profile.js';
import { runSeed, SimulationError } from './simulation.js';
import { Violation } from './violation.js';

/** The same failure with a simpler profile, which is easier to analyze. */
export interface Shrunk {
  /** The settings that differ from the profile of the seed. */
  readonly profile: Partial<Profile>;
  readonly error: SimulationError;
}

/** Simplifications of a profile, the most effective first. */
function simplerThan(profile: Profile): Partial<Profile>[] {
  return [
    { watchers: 0 },
    { usesLeases: false },
    { usesCompaction: false },
    { clockDrift: 0 },
    { snapshotCount: 10_000, snapshotCatchUpEntries: 5000 },
    ...[...new Set(profile.faults)].map((fault) => ({
      faults: profile.faults.filter((other) => other !== fault),
    })),
    ...profile.crashModes.map((mode) => ({ crashModes: [mode] })),
    { clients: 1 },
    { durationMillis: Math.floor(profile.durationMillis / 2) },
  ];
}

/** Tries each simplification and keeps it if the run still breaks the same rule. */
export async function shrink(seed: number, found: SimulationError): Promise<Shrunk> {
  let best: Shrunk = { profile: {}, error: found };
  for (const simplification of simplerThan(found.profile)) {
    const profile = { ...best.profile, ...intersected(best.profile, simplification) };
    const error = await failureOf(seed, profile);
    if (error !== undefined && ruleOf(error) === ruleOf(found)) best = { profile, error };
  }
  const error = await failureOf(seed, best.profile, true);
  return error === undefined ? best : { ...best, error };
}

/** Returns the new simplification without the faults that earlier simplifications removed. */
function intersected(before: Partial<Profile>, { faults, ...rest }: Partial<Profile>) {
  if (faults === undefined) return rest;
  const left = before.faults;
  return { ...rest, faults: left === undefined ? faults : faults.filter((f) => left.includes(f)) };
}

async function failureOf(
  seed: number,
  profile: Partial<Profile>,
  isVerbose = false,
): Promise<SimulationError | undefined> {
  try {
    await runSeed(seed, { profile, isVerbose });
    return undefined;
  } catch (error) {
    if (error instanceof SimulationError) return error;
    throw error;
  }
}

function ruleOf({ cause }: SimulationError): string {
  if (cause instanceof Violation) return cause.rule;
  return cause instanceof Error ? cause.message : String(cause);
}
