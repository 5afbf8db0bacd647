/** The load test of `check datascale`. Its workloads and messages are etcdctl's. */

import { argumentBytes } from '../../../base/argument-bytes.js';
import { errorMessage } from '../../../base/errors.js';
import { nodeRandom } from '../../../base/platform/random/node-random.js';
import type { Timer } from '../../../base/platform/time/clock.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { readMetrics } from '../../../client/server-metrics.js';
import { ConnectionNotices } from '../../connection/connection-notices.js';
import type { Session } from '../../connection/session.js';
import { CommandFailure, ExitCode } from '../../exit.js';
import { undoneBySignals } from '../../terminal/interruption.js';
import { ProgressLine } from '../../terminal/progress-line.js';
import type { Terminal } from '../../terminal/terminal.js';
import { type CheckOptions, CheckSession, printErrors } from './check-session.js';
import { Latencies } from './latencies.js';
import type { LoadModel } from './load-model.js';
import { runWriteLoad } from './write-load.js';

interface DataLoad {
  /** Number of keys to write. */
  readonly keys: number;
  readonly clients: number;
}

const LOADS: Readonly<Record<LoadModel, DataLoad>> = {
  s: { keys: 10_000, clients: 50 },
  m: { keys: 100_000, clients: 200 },
  l: { keys: 1_000_000, clients: 500 },
  xl: { keys: 3_000_000, clients: 1000 },
};

const KEY_BYTES = 512;
const VALUE_BYTES = 512;
const MEBIBYTE = 1024 * 1024;
/**
 * After a signal such as Ctrl-C, the puts in flight get this many ms to finish before they are
 * cancelled. They are not cancelled at once, because the server may still apply a cancelled put
 * after the test keys have been deleted, which would leave its key behind.
 */
const LAST_PUTS_MILLIS = 5000;
const MEMORY_METRIC = 'process_resident_memory_bytes';

/**
 * Puts a number of keys, deletes them, and prints how much the memory of the first endpoint's
 * server had grown. The keys are also deleted if a signal interrupts the check.
 * @throws CommandFailure if a put fails, or the server does not tell its memory usage
 */
export async function checkDataScale(
  session: Session,
  terminal: Terminal,
  options: CheckOptions,
): Promise<void> {
  const load = LOADS[options.model];
  const prefix = argumentBytes(options.prefix);
  const check = await CheckSession.open(session, terminal, {
    clients: load.clients,
    prefix,
  });
  const notices = new ConnectionNotices(terminal, nodeClock, check.clients.slice(0, 1));
  try {
    await check.requireNoKeys(`etcdctl del --prefix ${options.prefix}`);
    const before = await memoryOrFailure(session, terminal, 'before');
    terminal.out(
      `Start data scale check for work load [${load.keys} key-value pairs, ${KEY_BYTES + VALUE_BYTES} bytes per key-value, ${load.clients} concurrent clients].\n`,
    );
    const latencies = new Latencies();
    let after = before;
    await undoneBySignals(async (signal) => {
      try {
        await putKeys(check, terminal, { keys: load.keys, prefix }, latencies, signal);
        signal.throwIfAborted();
        after = await memoryOrFailure(session, terminal, 'after');
      } catch (error) {
        await check.tryToDeleteKeys();
        throw error;
      }
    });
    const revision = await check.deleteKeys();
    if (options.compacts) await check.compact(revision);
    if (options.defragments) await check.defragment();
    if (printErrors(terminal, latencies.errors)) throw new CommandFailure(ExitCode.Error);
    const used = ((after - before) / MEBIBYTE).toFixed(2);
    terminal.out(`PASS: Approximate system memory used : ${used} MB.\n`);
  } finally {
    notices.end();
  }
}

/** Puts the keys as fast as the clients can, until all are written or `signal` is aborted. */
async function putKeys(
  { clients }: CheckSession,
  terminal: Terminal,
  { keys, prefix }: { keys: number; prefix: Buffer },
  latencies: Latencies,
  signal: AbortSignal,
): Promise<void> {
  const progress = new ProgressLine(terminal, nodeClock, 'writing');
  let started = 0;
  const next = async (): Promise<boolean> => {
    progress.update(latencies.count, keys, `${latencies.count} of ${keys} keys`);
    return !signal.aborted && started++ < keys;
  };
  const giveUp = new AbortController();
  let timer: Timer | undefined;
  const onAbort = (): void => {
    timer = nodeClock.setTimer(LAST_PUTS_MILLIS, () => giveUp.abort(signal.reason));
  };
  signal.addEventListener('abort', onAbort);
  const options = {
    clients,
    prefix,
    keyBytes: KEY_BYTES,
    valueBytes: VALUE_BYTES,
    clock: nodeClock,
    random: nodeRandom,
    callOptions: { signal: giveUp.signal },
  };
  await runWriteLoad(options, next, latencies);
  signal.removeEventListener('abort', onAbort);
  timer?.cancel();
  progress.end();
  if (giveUp.signal.aborted) {
    terminal.out('FAIL: Some puts were not answered. Their keys may remain.\n');
  }
}

/**
 * Returns the resident memory of the first endpoint's server in bytes, from its metrics.
 * @throws CommandFailure after printing why the memory usage is unknown
 */
async function memoryOrFailure(
  session: Session,
  terminal: Terminal,
  moment: 'before' | 'after',
): Promise<number> {
  try {
    return await memoryOf(session, terminal.environment);
  } catch (error) {
    terminal.out(`${errorMessage(error)}\n`);
    terminal.out(`FAIL: Could not read ${MEMORY_METRIC} ${moment} the put operations.\n`);
    throw new CommandFailure(ExitCode.Error);
  }
}

async function memoryOf(
  session: Session,
  environment: Readonly<Record<string, string | undefined>>,
): Promise<number> {
  const [endpoint = ''] = session.endpoints;
  const source = { endpoint, path: '/metrics', tls: session.tls, environment };
  const metrics = await readMetrics(source, session.flags['command-timeout']).catch((error) => {
    throw new Error(`fetch error: ${errorMessage(error)}`, { cause: error });
  });
  const line = metrics.split('\n').find((candidate) => candidate.startsWith(`${MEMORY_METRIC} `));
  if (line === undefined) throw new Error(`could not find: ${MEMORY_METRIC}`);
  return Number(line.slice(MEMORY_METRIC.length));
}
