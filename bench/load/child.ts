/** The load process: receives one job from its parent, runs it and sends the result. */

import { runCalls } from './calls.js';
import { runCatchUps } from './catch-up.js';
import { runHoard } from './hoard.js';
import type { LoadJob, LoadResult } from './job.js';
import { runKeepAlives } from './keep-alives.js';
import { runKubernetes } from './kubernetes.js';
import { runLargePuts } from './large-puts.js';
import { runProbe } from './probe.js';
import { runWatchers } from './watchers.js';

export type LoadAnswer = { readonly result: LoadResult } | { readonly error: string };

process.once('message', async (job: LoadJob) => {
  const answer = await carryOut(job);
  process.send?.(answer, () => process.exit());
});
process.once('disconnect', () => process.exit(1));

async function carryOut(job: LoadJob): Promise<LoadAnswer> {
  try {
    return { result: await run(job) };
  } catch (error) {
    return { error: error instanceof Error ? (error.stack ?? error.message) : String(error) };
  }
}

function run(job: LoadJob): Promise<LoadResult> {
  switch (job.kind) {
    case 'calls':
      return runCalls(job);
    case 'watch':
      return runWatchers(job);
    case 'catch-up':
      return runCatchUps(job);
    case 'keep-alive':
      return runKeepAlives(job);
    case 'large-put':
      return runLargePuts(job);
    case 'probe':
      return runProbe(job);
    case 'hoard':
      return runHoard(job);
    case 'kubernetes':
      return runKubernetes(job);
  }
}
