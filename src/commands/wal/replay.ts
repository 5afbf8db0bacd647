import { type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { badArguments, CommandFailure, ExitCode, incompleteLog } from '../../cli/exit.js';
import type { ParsedArguments } from '../../cli/frame/args/flag-set.js';
import { CONFIRM_FLAGS } from '../../cli/frame/args/grammar.js';
import { ClientCommand } from '../../cli/frame/bases/client-command.js';
import type { ProgramName, Section } from '../../cli/frame/catalog/programs.js';
import { callFailure } from '../../cli/frame/connection/session.js';
import { abortedBySignals } from '../../cli/frame/terminal/interruption.js';
import { ProgressLine } from '../../cli/frame/terminal/progress-line.js';
import { logFailure } from '../../cli/logs/log-failure.js';
import { LOG_FLAGS } from '../../cli/logs/log-flags.js';
import { logPaths, withLog } from '../../cli/logs/log-reading.js';
import { summaryJson, summaryText } from '../../cli/logs/replay-summary.js';
import { etcdError } from '../../protocol/proto/errors.js';
import { logStatistics } from '../../tools/replay/outcomes/log-statistics.js';
import type { MemberLog } from '../../tools/replay/outcomes/member-log.js';
import { LogReplay, type Pace } from '../../tools/write/wal-replay/log-replay.js';
import { logHasTimes } from '../../tools/write/wal-replay/request-times.js';

const FLAGS = {
  to: valueFlag('string', '', 'endpoints of the cluster that gets the writes', {
    ifRepeated: 'refuse',
  }),
  speed: valueFlag('string', '1x', 'factor by which to shorten the recorded pauses, or max'),
  rate: valueFlag('uint', '0', 'writes per second, in place of the recorded times'),
  'start-index': valueFlag('uint', '0', 'index of the first entry to send', { aliases: ['from'] }),
  ...LOG_FLAGS,
  ...CONFIRM_FLAGS,
};

/** Number of writes per second to send if the log does not show the original rate. */
const DEFAULT_RATE = 100;
const DENIALS = ['PermissionDenied', 'UserEmpty'] as const;

/** `wal replay`, which only etcdkit has: sends the writes of a log to another cluster. */
export default class WalReplay extends ClientCommand<typeof FLAGS> {
  static override summary = 'Sends the writes of a write-ahead log to another cluster';
  static override description =
    'Sends the puts, deletions, transactions and leases of a log to another cluster, in their order and with the recorded pauses, and sums up what that cluster did differently. Requests that were refused or not committed are left out, and a transaction whose comparison failed fails again. Logs of etcd contain no times; then the writes are sent at an even rate. Login and TLS flags are those of the other cluster.';
  static override formats = ['simple', 'json'] as const;
  static override usage = 'wal replay <data dir, WAL dir or files> --to <endpoint>';
  static override examples = [
    '<%= config.bin %> wal replay default.etcd --to 127.0.0.1:12379 --speed 10x',
  ];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, positionals } = input;
    const paths = logPaths(positionals, 'wal replay');
    if (flags.to === '') throw badArguments('wal replay needs --to: an endpoint');
    const speed = speedOf(flags.speed);
    if (input.given.has('speed') && flags.rate > 0n) {
      throw badArguments('--speed and --rate cannot be used together');
    }
    const asJson = this.requireFormat() === 'json';
    const write = (content: string | Uint8Array) => this.write(content);
    await withLog(this.terminal, write, paths, flags, async (log, display) => {
      const from = Number(flags['start-index']);
      const { outline, files } = log.reader;
      const path = files.dataDirectory ?? paths[0];
      await display.outcomesOf(log);
      const pace = await this.#pace(log, speed, flags);
      const limits = log.limits({ from });
      display.tellLimits(limits);
      display.stop();
      await this.withSession(async (session) => {
        const client = await session.client(flags.to.split(','));
        const { header } = await client.maintenance.status(session.deadline());
        if (header?.clusterId === outline.identity.clusterId) {
          throw new CommandFailure(
            ExitCode.Error,
            `${flags.to} is the cluster that wrote this log`,
          );
        }
        if (flags['dry-run']) {
          const [first, last] = [Math.max(from, outline.firstIndex), outline.lastIndex];
          const json = JSON.stringify({ dry_run: true, first_index: first, last_index: last });
          const text = `The writes among the entries ${first} to ${last} would be sent to ${flags.to}.`;
          return this.write(`${asJson ? json : text}\n`);
        }
        const signal = abortedBySignals();
        const callOptions = () => ({ ...session.deadline(), expected: 'any' as const });
        const replay = new LogReplay({ client, callOptions, clock: nodeClock, pace, signal });
        const started = nodeClock.monotonicMillis();
        const failure = await this.#send(log, from, replay, signal);
        const seconds = (nodeClock.monotonicMillis() - started) / 1000;
        const { counts } = replay;
        await this.write(
          asJson ? summaryJson(counts, seconds) : summaryText(counts, seconds, path, flags.to),
        );
        if (failure !== undefined) throw failure;
        if (signal.aborted) throw new CommandFailure(ExitCode.Interrupted, 'interrupted');
      });
      if (limits.faults.length > 0) throw incompleteLog();
    });
  }

  /** Sends all committed entries. If a failure stops the replay early, returns that failure. */
  async #send(
    log: MemberLog,
    from: number,
    replay: LogReplay,
    signal: AbortSignal,
  ): Promise<CommandFailure | undefined> {
    const progress = new ProgressLine(this.terminal, nodeClock, 'replaying');
    const { outline, files } = log.reader;
    const outcomes = await log.outcomes();
    const start = Math.max(from, outline.firstIndex) - 1;
    const total = outline.lastIndex - start;
    const show = (index: number): void => {
      const { sent, refused } = replay.counts;
      const problems = refused.size === 0 ? '' : ', some refused';
      const done = index - start;
      progress.update(done, total, `${done} of ${total} entries, ${sent} requests${problems}`);
    };
    let index = start;
    const timer = nodeClock.setPeriodic(1_000, () => show(index));
    try {
      await log.reader.entries(
        (entry) => {
          if (signal.aborted) return undefined;
          index = entry.index;
          if (!entry.isVerified) return replay.leaveOut('notVerified');
          if (!outcomes.isCommitted(entry)) return replay.leaveOut('notCommitted');
          return replay.take(entry, outcomes.of(entry));
        },
        { from },
      );
      await replay.end();
      // Other refusals show how the clusters differ. These only show that the login is wrong.
      const isDenied = DENIALS.some((name) => replay.counts.refused.has(etcdError(name).message));
      if (!isDenied) return undefined;
      return new CommandFailure(ExitCode.Error, 'the user may not make all writes of the log');
    } catch (error) {
      const failure = logFailure(error, files.directory);
      return failure instanceof CommandFailure ? failure : callFailure(error);
    } finally {
      timer.cancel();
      progress.end();
    }
  }

  /** Chooses when to send the writes. Prints a message if the log contains no timestamps. */
  async #pace(log: MemberLog, speed: number, { rate }: FlagValues<typeof FLAGS>): Promise<Pace> {
    if (rate > 0n) return { kind: 'rate', perSecond: Number(rate) };
    if (speed === Number.POSITIVE_INFINITY) return { kind: 'at-once' };
    if (await logHasTimes((take) => log.reader.entries(take))) return { kind: 'recorded', speed };
    const options = { depth: 0, separator: '/' };
    const { perSecond: average } = await logStatistics(nodeFs, log, options);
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
  throw badArguments('--speed must be a factor such as 10x, or max');
}
