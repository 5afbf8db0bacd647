import { argumentBytes } from '../../base/argument-bytes.js';
import { errorMessage } from '../../base/errors.js';
import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import { nodeRandom } from '../../base/platform/random/node-random.js';
import type { Timer } from '../../base/platform/time/clock.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { CheckSession, printErrors } from '../../cli/etcdctl/check/check-session.js';
import { Latencies } from '../../cli/etcdctl/check/latencies.js';
import { LOAD_NAMES, type LoadModel, loadModel } from '../../cli/etcdctl/check/load-model.js';
import { runWriteLoad } from '../../cli/etcdctl/check/write-load.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import type { ParsedArguments } from '../../cli/frame/args/flag-set.js';
import { ClientCommand } from '../../cli/frame/bases/client-command.js';
import { ConnectionNotices } from '../../cli/frame/connection/connection-notices.js';
import type { Session } from '../../cli/frame/connection/session.js';
import { undoneBySignals } from '../../cli/frame/terminal/interruption.js';
import { ProgressLine } from '../../cli/frame/terminal/progress-line.js';

const FLAGS = {
  load: valueFlag(
    'string',
    's',
    'how many keys to write: s (small), m (medium), l (large) or xl (xLarge)',
    { values: LOAD_NAMES },
  ),
  prefix: valueFlag('string', '/etcdctl-check-datascale/', 'write the test keys under this prefix'),
  'auto-compact': boolFlag('afterwards, discard the whole history of the cluster'),
  'auto-defrag': boolFlag('afterwards, defragment the members to free disk space'),
};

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
 * After a signal, the puts in flight have this many ms to end. A put that is cancelled may still be
 * applied, even after the deletion of the keys.
 */
const LAST_PUTS_MILLIS = 5000;
const MEMORY_METRIC = 'process_resident_memory_bytes';

/**
 * `check datascale`: measures how much memory a server needs for additional keys (etcd:
 * etcdctl/ctlv3/command/check.go). It has no deadline.
 */
export default class CheckDatascale extends ClientCommand<typeof FLAGS> {
  static override summary = 'Measures how much memory a member needs for a number of keys';
  static override description =
    'Writes test keys and reports how much the memory of a member grew. Only the first of --endpoints is measured.';
  static override usage = 'check datascale [options]';
  static override changesCluster = true;
  static override examples = ['<%= config.bin %> check datascale --load s'];
  static override flags = FLAGS;

  protected override async execute({ flags }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const load = LOADS[loadModel(flags.load)];
    const prefix = argumentBytes(flags.prefix);
    await this.withSession(async (session) => {
      const check = await CheckSession.open(session, this.terminal, {
        clients: load.clients,
        prefix,
      });
      const notices = new ConnectionNotices(this.terminal, nodeClock, check.clients.slice(0, 1));
      try {
        await check.requireNoKeys(`etcdctl del --prefix ${flags.prefix}`);
        const before = await this.#memory(session, 'before');
        this.terminal.out(
          `Start data scale check for work load [${load.keys} key-value pairs, ${KEY_BYTES + VALUE_BYTES} bytes per key-value, ${load.clients} concurrent clients].\n`,
        );
        const latencies = new Latencies();
        let after = before;
        await undoneBySignals(async (signal) => {
          try {
            await this.#run(check, load, prefix, latencies, signal);
            signal.throwIfAborted();
            after = await this.#memory(session, 'after');
          } catch (error) {
            await check.tryToDeleteKeys();
            throw error;
          }
        });
        const revision = await check.deleteKeys();
        if (flags['auto-compact']) await check.compact(revision);
        if (flags['auto-defrag']) await check.defragment();
        if (printErrors(this.terminal, latencies.errors)) throw new CommandFailure(ExitCode.Error);
        const used = ((after - before) / MEBIBYTE).toFixed(2);
        this.terminal.out(`PASS: Approximate system memory used : ${used} MB.\n`);
      } finally {
        notices.end();
      }
    });
  }

  async #run(
    { clients }: CheckSession,
    { keys }: DataLoad,
    prefix: Buffer,
    latencies: Latencies,
    signal: AbortSignal,
  ): Promise<void> {
    const progress = new ProgressLine(this.terminal, nodeClock, 'writing');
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
      this.terminal.out('FAIL: Some puts were not answered. Their keys may remain.\n');
    }
  }

  /**
   * Returns the resident memory of the first endpoint's server, from its metrics.
   * @throws CommandFailure after printing why the memory usage is unknown
   */
  async #memory(session: Session, moment: 'before' | 'after'): Promise<number> {
    try {
      return await memoryOf(session, this.terminal.environment);
    } catch (error) {
      this.terminal.out(`${errorMessage(error)}\n`);
      this.terminal.out(`FAIL: Could not read ${MEMORY_METRIC} ${moment} the put operations.\n`);
      throw new CommandFailure(ExitCode.Error);
    }
  }
}

async function memoryOf(
  session: Session,
  environment: Readonly<Record<string, string | undefined>>,
): Promise<number> {
  const { readMetrics } = await import('../../client/server-metrics.js');
  const [endpoint = ''] = session.endpoints;
  const source = { endpoint, path: '/metrics', tls: session.tls, environment };
  const metrics = await readMetrics(source, session.flags['command-timeout']).catch((error) => {
    throw new Error(`fetch error: ${errorMessage(error)}`, { cause: error });
  });
  const line = metrics.split('\n').find((candidate) => candidate.startsWith(`${MEMORY_METRIC} `));
  if (line === undefined) throw new Error(`could not find: ${MEMORY_METRIC}`);
  return Number(line.slice(MEMORY_METRIC.length));
}
