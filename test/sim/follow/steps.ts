import { RpcError } from '../../../src/protocol/proto/errors.js';
import { type Profile, showProfile } from '../profile.js';
import type { Scheduler } from '../scheduler.js';
import type { Trace } from '../trace.js';
import { Violation } from '../violation.js';

const HEALING_MILLIS = 60_000;

/** Runs a simulation. Its error shows the last events, and how to repeat it. */
export async function runTraced<Report>(
  scheduler: Scheduler,
  trace: Trace,
  profile: Profile,
  simulate: () => Promise<Report>,
): Promise<Report> {
  const onStray = (error: unknown) => scheduler.fail(error);
  process.on('unhandledRejection', onStray);
  try {
    return await scheduler.run(simulate());
  } catch (error) {
    const what = error instanceof Error ? error.stack : String(error);
    const { seed } = profile;
    const lines = [...trace.lastLines(), showProfile(profile), `seed ${seed}: ${what}`];
    const again = `reproduce: ETCDKIT_SCALE=0 ETCDKIT_SEED=${seed} npx vitest run test/sim/follow`;
    throw new Error([...lines, again].join('\n'), { cause: error });
  } finally {
    process.off('unhandledRejection', onStray);
  }
}

/** Returns the error of the API with which a call has failed, or else its result. */
export async function outcome<Result>(call: Promise<Result>): Promise<Result | RpcError> {
  try {
    return await call;
  } catch (error) {
    if (!(error instanceof RpcError) || /is not a function|undefined/.test(error.message))
      throw error;
    return error;
  }
}

/** Returns undefined if the call has failed with an error of the API. */
export async function attempt<Result>(call: Promise<Result>): Promise<Result | undefined> {
  const result = await outcome(call);
  return result instanceof RpcError ? undefined : result;
}

/** @throws Violation if the condition is not met in the time that healing may take */
export async function until(
  scheduler: Scheduler,
  what: string,
  isTrue: () => boolean | Promise<boolean>,
): Promise<void> {
  const deadline = scheduler.now + HEALING_MILLIS;
  while (!(await isTrue())) {
    if (scheduler.now > deadline) throw new Violation('progress', `never: ${what}`);
    await scheduler.sleep(50);
  }
}
