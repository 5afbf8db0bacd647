import { argumentBytes } from '../../base/argument-bytes.js';
import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import { nodeRandom } from '../../base/platform/random/node-random.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { CheckSession, printErrors } from '../../cli/etcdctl/check/check-session.js';
import { Latencies } from '../../cli/etcdctl/check/latencies.js';
import { LOAD_NAMES, type LoadModel, loadModel } from '../../cli/etcdctl/check/load-model.js';
import { Pace } from '../../cli/etcdctl/check/pace.js';
import { runWriteLoad } from '../../cli/etcdctl/check/write-load.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import type { ParsedArguments } from '../../cli/frame/args/flag-set.js';
import { ClientCommand } from '../../cli/frame/bases/client-command.js';
import { abortedBySignals } from '../../cli/frame/terminal/interruption.js';
import { ProgressLine } from '../../cli/frame/terminal/progress-line.js';

const FLAGS = {
  load: valueFlag(
    'string',
    's',
    'how many clients write, and how fast: s (small), m (medium), l (large) or xl (xLarge)',
    { values: LOAD_NAMES },
  ),
  prefix: valueFlag('string', '/etcdctl-check-perf/', 'write the test keys under this prefix'),
  'auto-compact': boolFlag('afterwards, discard the whole history of the cluster'),
  'auto-defrag': boolFlag('afterwards, defragment the members to free disk space'),
};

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
 * `check perf`: puts keys at a fixed rate for a minute and judges the rate and the latencies (etcd:
 * etcdctl/ctlv3/command/check.go). A signal ends the load early.
 */
export default class CheckPerf extends ClientCommand<typeof FLAGS> {
  static override summary = 'Tests whether a cluster keeps up with a rate of writes';
  static override knownAs = ['bench|benchmark|redis-benchmark'];
  static override usage = 'check perf [options]';
  static override changesCluster = true;
  static override examples = ['<%= config.bin %> check perf --load s'];
  static override flags = FLAGS;

  protected override async execute({ flags }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const load = LOADS[loadModel(flags.load)];
    const prefix = argumentBytes(flags.prefix);
    await this.withSession(async (session) => {
      const check = await CheckSession.open(session, this.terminal, {
        clients: load.clients,
        prefix,
      });
      const endMillis = nodeClock.monotonicMillis() + SECONDS * 1000;
      await check.requireNoKeys(`'etcdctl del --prefix ${flags.prefix}'`, endMillis);
      await check.connect(endMillis);
      const latencies = new Latencies();
      const perSecond = await this.#run(check, load, prefix, latencies);
      const revision = await check.tryToDeleteKeys();
      if (flags['auto-compact'] && revision !== undefined) await check.compact(revision);
      if (flags['auto-defrag']) await check.defragment();
      this.#judge(latencies, perSecond, load.perSecond);
    });
  }

  /** Runs the load. Returns the number of puts per second. */
  async #run(
    { clients }: CheckSession,
    load: PerformanceLoad,
    prefix: Buffer,
    latencies: Latencies,
  ): Promise<number> {
    const started = nodeClock.monotonicMillis();
    const elapsed = (): number => (nodeClock.monotonicMillis() - started) / 1000;
    const pace = new Pace(nodeClock, { ...load, seconds: SECONDS }, abortedBySignals());
    // A server that stops answering must not hold up the verdict.
    const deadlineMillis = started + SECONDS * 1000 + this.#timeoutMillis();
    const progress = new ProgressLine(this.terminal, nodeClock, 'checking');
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

  #timeoutMillis(): number {
    // The flag is declared as a duration, so its value is a number.
    return Number(this.parsedArguments.flags['command-timeout']);
  }

  /** Prints the verdict. @throws CommandFailure if the check fails */
  #judge(latencies: Latencies, perSecond: number, expected: number): void {
    const { slowest, deviation } = latencies;
    const isSlow = perSecond / expected <= LEAST_SHARE;
    const isLate = slowest > MAX_SLOWEST_SECONDS;
    const isUneven = deviation > MAX_DEVIATION_SECONDS;
    const hasErrors = printErrors(this.terminal, latencies.errors);
    const rate = `${Math.floor(perSecond) + 1} writes/s`;
    this.terminal.out(
      isSlow ? `FAIL: Throughput too low: ${rate}\n` : `PASS: Throughput is ${rate}\n`,
    );
    this.terminal.out(
      `${isLate ? 'Slowest request took too long:' : 'PASS: Slowest request took'} ${slowest.toFixed(6)}s\n`,
    );
    this.terminal.out(
      `${isUneven ? 'Stddev too high:' : 'PASS: Stddev is'} ${deviation.toFixed(6)}s\n`,
    );
    const hasFailed = hasErrors || isSlow || isLate || isUneven;
    this.terminal.out(hasFailed ? 'FAIL\n' : 'PASS\n');
    if (hasFailed) throw new CommandFailure(ExitCode.Error);
  }
}
