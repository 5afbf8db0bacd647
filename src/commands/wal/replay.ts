import { type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { callFailure } from '../../cli/connection/session.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { logFailure } from '../../cli/logs/log-failure.js';
import { summaryJson, summaryText } from '../../cli/logs/replay-summary.js';
import { abortedBySignals } from '../../cli/terminal/interruption.js';
import { ProgressLine } from '../../cli/terminal/progress-line.js';
import { etcdError } from '../../protocol/proto/errors.js';
import { type LogOutline, readEntries } from '../../tools/offline/logs/dump-outline.js';
import { KeptSegments } from '../../tools/offline/logs/log-directory.js';
import { logStatistics } from '../../tools/offline/logs/log-statistics.js';
import { openWholeLog } from '../../tools/offline/logs/open-log.js';
import { appliedIndex } from '../../tools/sources/logged-writes.js';
import { LogReplay, type Pace } from '../../tools/sources/replay/log-replay.js';
import { logHasTimes } from '../../tools/sources/replay/request-times.js';

const FLAGS = {
  to: valueFlag('string', '', 'endpoints of the cluster that gets the writes'),
  speed: valueFlag('string', '1x', 'factor by which to shorten the recorded pauses, or max'),
  rate: valueFlag('uint', '0', 'writes per second, in place of the recorded times'),
  'start-index': valueFlag('uint', '0', 'index of the first entry to send', { aliases: ['from'] }),
};

/** Number of writes per second to send if the log does not show the original rate. */
const DEFAULT_RATE = 100;
const DENIALS = ['PermissionDenied', 'UserEmpty'] as const;

interface Log {
  readonly directory: string;
  readonly outline: LogOutline;
}

/** `wal replay`, which only etcdkit has: sends the writes of a log to another cluster. */
export default class WalReplay extends ClientCommand<typeof FLAGS> {
  static override summary = 'Sends the writes of a write-ahead log to another cluster';
  static override description =
    'Sends the puts, deletions, transactions and leases of a log to another cluster, in their order and with the recorded pauses, and sums up what that cluster did differently. Logs of etcd contain no times; then the writes are sent at an even rate. Login and TLS flags are those of the other cluster.';
  static override usage = 'wal replay <data dir or WAL dir> --to <endpoint>';
  static override examples = [
    '<%= config.bin %> wal replay default.etcd --to 127.0.0.1:12379 --speed 10x',
  ];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, positionals } = input;
    const path = singleArgument(positionals, 'wal replay requires exactly one argument');
    if (flags.to === '') {
      throw new CommandFailure(ExitCode.BadArguments, 'wal replay needs --to: an endpoint');
    }
    const speed = speedOf(flags.speed);
    if (input.given.has('speed') && flags.rate > 0n) {
      throw new CommandFailure(ExitCode.BadArguments, '--speed and --rate cannot be used together');
    }
    const asJson = this.requireFormat('simple', 'json') === 'json';
    const files = new KeptSegments(nodeFs);
    try {
      const log = await openWholeLog(nodeFs, files, path, Number(flags['start-index']));
      const pace = await this.#pace(files, log, speed, flags);
      await this.withSession(async (session) => {
        const client = await session.client(flags.to.split(','));
        const { header } = await client.maintenance.status(session.deadline());
        if (header?.clusterId === log.outline.identity.clusterId) {
          throw new CommandFailure(
            ExitCode.Error,
            `${flags.to} is the cluster that wrote this log`,
          );
        }
        const signal = abortedBySignals();
        const callOptions = () => ({ ...session.deadline(), expected: 'any' as const });
        const replay = new LogReplay({ client, callOptions, clock: nodeClock, pace, signal });
        const started = nodeClock.monotonicMillis();
        const failure = await this.#send(files, log, replay, signal);
        const seconds = (nodeClock.monotonicMillis() - started) / 1000;
        const { counts } = replay;
        await this.write(
          asJson ? summaryJson(counts, seconds) : summaryText(counts, seconds, path, flags.to),
        );
        if (failure !== undefined) throw failure;
        if (signal.aborted) throw new CommandFailure(ExitCode.Interrupted, 'interrupted');
      });
    } catch (error) {
      throw logFailure(error, path);
    } finally {
      await files.close();
    }
  }

  /** Sends all committed entries. If a failure stops the replay early, returns that failure. */
  async #send(
    files: KeptSegments,
    { directory, outline }: Log,
    replay: LogReplay,
    signal: AbortSignal,
  ): Promise<CommandFailure | undefined> {
    const progress = new ProgressLine(this.terminal, nodeClock, 'replaying');
    const { start, lastIndex, hardState } = outline;
    // The commit index in the log may be stale, but every entry applied to the database is
    // committed.
    const committed = Math.max(hardState.commit, await appliedIndex(nodeFs, directory));
    const total = lastIndex - start.index;
    const show = (index: number): void => {
      const { sent, refused } = replay.counts;
      const problems = refused.size === 0 ? '' : ', some refused';
      const done = index - start.index;
      progress.update(done, total, `${done} of ${total} entries, ${sent} requests${problems}`);
    };
    let index = start.index;
    const timer = nodeClock.setPeriodic(1_000, () => show(index));
    try {
      await readEntries(files, directory, outline, (entry) => {
        if (signal.aborted || entry.index > committed) return undefined;
        index = entry.index;
        return replay.take(entry);
      });
      await replay.end();
      // Other refusals show how the clusters differ. These only show that the login is wrong.
      const isDenied = DENIALS.some((name) => replay.counts.refused.has(etcdError(name).message));
      if (!isDenied) return undefined;
      return new CommandFailure(ExitCode.Error, 'the user may not make all writes of the log');
    } catch (error) {
      const failure = logFailure(error, directory);
      return failure instanceof CommandFailure ? failure : callFailure(error);
    } finally {
      timer.cancel();
      progress.end();
    }
  }

  /** Chooses when to send the writes. Prints a message if the log contains no timestamps. */
  async #pace(
    files: KeptSegments,
    { directory, outline }: Log,
    speed: number,
    { rate }: FlagValues<typeof FLAGS>,
  ): Promise<Pace> {
    if (rate > 0n) return { kind: 'rate', perSecond: Number(rate) };
    if (speed === Number.POSITIVE_INFINITY) return { kind: 'at-once' };
    if (await logHasTimes((take) => readEntries(files, directory, outline, take))) {
      return { kind: 'recorded', speed };
    }
    const options = { depth: 0, separator: '/' };
    const { perSecond: average } = await logStatistics(nodeFs, directory, options);
    const perSecond = Math.max(1, Math.round((average ?? DEFAULT_RATE) * speed));
    const reason = average === undefined ? '' : ', the average between its files';
    this.terminal.error(
      `The log contains no times. Sending ${perSecond} writes per second${reason}; --rate changes that.\n`,
    );
    return { kind: 'rate', perSecond };
  }
}

/** @throws CommandFailure */
function speedOf(text: string): number {
  if (text === 'max') return Number.POSITIVE_INFINITY;
  const speed = /^\d+(\.\d+)?x?$/.test(text) ? Number.parseFloat(text) : 0;
  if (speed > 0) return speed;
  throw new CommandFailure(ExitCode.BadArguments, '--speed must be a factor such as 10x, or max');
}
