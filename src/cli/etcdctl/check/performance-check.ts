/** The load test of `check perf`. Its workloads, limits and messages are etcdctl's. */

import { argumentBytes } from '../../../base/argument-bytes.js';
import { nodeRandom } from '../../../base/platform/random/node-random.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import type { Session } from '../../connection/session.js';
import { CommandFailure, ExitCode } from '../../exit.js';
import { abortedBySignals } from '../../terminal/interruption.js';
import { ProgressLine } from '../../terminal/progress-line.js';
import type { Terminal } from '../../terminal/terminal.js';
import { type CheckOptions, CheckSession, printErrors } from './check-session.js';
import { Latencies } from './latencies.js';
import type { LoadModel } from './load-model.js';
import { Pace } from './pace.js';
import { runWriteLoad } from './write-load.js';

interface PerformanceLoad {
  /** Puts per second. */
  readonly perSecond: number;
  readonly clients: number;
}

const LOADS: Readonly<Record<LoadModel, PerformanceLoad>> = {
  s: { perSecond: 150, clients: 50 },
  m: { perSecond: 1000, clients: 200 },
  l: { perSecond: 8000, clients: 500 },
  xl: { perSecond: 15_000, clients: 1000 },
};

const SECONDS = 60;
const KEY_BYTES = 256;
const VALUE_BYTES = 1024;
/** The check fails if the measured rate is at most this fraction of the expected rate. */
const LEAST_SHARE = 0.9;
const MAX_SLOWEST_SECONDS = 0.5;
const MAX_DEVIATION_SECONDS = 0.1;

/**
 * Puts keys at a fixed rate for a minute, deletes them, and prints whether the cluster kept up.
 * @param timeoutMillis how long the last puts may take after that minute
 * @throws CommandFailure if the check fails
 */
export async function checkPerformance(
  session: Session,
  terminal: Terminal,
  options: CheckOptions,
  timeoutMillis: number,
): Promise<void> {
  const load = LOADS[options.model];
  const prefix = argumentBytes(options.prefix);
  const check = await CheckSession.open(session, terminal, { clients: load.clients, prefix });
  const endMillis = nodeClock.monotonicMillis() + SECONDS * 1000;
  await check.requireNoKeys(`'etcdctl del --prefix ${options.prefix}'`, endMillis);
  await check.connect(endMillis);
  const latencies = new Latencies();
  const perSecond = await putKeys(check, terminal, { load, prefix, timeoutMillis }, latencies);
  const revision = await check.tryToDeleteKeys();
  if (options.compacts && revision !== undefined) await check.compact(revision);
  if (options.defragments) await check.defragment();
  printVerdict(terminal, latencies, perSecond, load.perSecond);
}

/** Runs the load, and records each put in `latencies`. Returns the number of puts per second. */
async function putKeys(
  { clients }: CheckSession,
  terminal: Terminal,
  { load, prefix, timeoutMillis }: { load: PerformanceLoad; prefix: Buffer; timeoutMillis: number },
  latencies: Latencies,
): Promise<number> {
  const started = nodeClock.monotonicMillis();
  const elapsed = (): number => (nodeClock.monotonicMillis() - started) / 1000;
  const pace = new Pace(nodeClock, { ...load, seconds: SECONDS }, abortedBySignals());
  // All puts get a deadline, so that the check still ends and reports its result if the server
  // stops answering.
  const deadlineMillis = started + SECONDS * 1000 + timeoutMillis;
  const progress = new ProgressLine(terminal, nodeClock, 'checking');
  const timer = nodeClock.setPeriodic(100, () => {
    const seconds = Math.min(SECONDS, Math.floor(elapsed()));
    const facts = `${seconds} of ${SECONDS} s, ${latencies.count} writes`;
    progress.update(elapsed(), SECONDS, facts);
  });
  const options = {
    clients,
    prefix,
    keyBytes: KEY_BYTES,
    valueBytes: VALUE_BYTES,
    clock: nodeClock,
    random: nodeRandom,
    callOptions: { deadlineMillis },
  };
  await runWriteLoad(options, () => pace.next(), latencies);
  timer.cancel();
  progress.end();
  return latencies.count / elapsed();
}

/** @throws CommandFailure if a put failed, or the puts were too few, too slow or too uneven */
function printVerdict(
  terminal: Terminal,
  latencies: Latencies,
  perSecond: number,
  expected: number,
): void {
  const { slowest, deviation } = latencies;
  const isSlow = perSecond / expected <= LEAST_SHARE;
  const isLate = slowest > MAX_SLOWEST_SECONDS;
  const isUneven = deviation > MAX_DEVIATION_SECONDS;
  const hasErrors = printErrors(terminal, latencies.errors);
  const rate = `${Math.floor(perSecond) + 1} writes/s`;
  terminal.out(isSlow ? `FAIL: Throughput too low: ${rate}\n` : `PASS: Throughput is ${rate}\n`);
  terminal.out(
    `${isLate ? 'Slowest request took too long:' : 'PASS: Slowest request took'} ${slowest.toFixed(6)}s\n`,
  );
  terminal.out(`${isUneven ? 'Stddev too high:' : 'PASS: Stddev is'} ${deviation.toFixed(6)}s\n`);
  const hasFailed = hasErrors || isSlow || isLate || isUneven;
  terminal.out(hasFailed ? 'FAIL\n' : 'PASS\n');
  if (hasFailed) throw new CommandFailure(ExitCode.Error);
}
