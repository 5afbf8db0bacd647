import { counted } from '../../base/counted.js';
import { type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { requireNoShortfall, type Shortfall } from '../../base/shortfall.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { CONFIRM_FLAGS } from '../../cli/args/grammar.js';
import { ClientCommand } from '../../cli/bases/client-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { callFailure } from '../../cli/connection/session.js';
import { badArguments, CommandFailure, ExitCode } from '../../cli/exit.js';
import { FROM_OR_INDEX_FLAG, LOG_FLAGS, sourceAndIndex } from '../../cli/sources/log-flags.js';
import { MEMBER_FLAGS } from '../../cli/sources/member-flags.js';
import { abortedBySignals } from '../../cli/terminal/interruption.js';
import { ProgressLine } from '../../cli/terminal/progress-line.js';
import { agrees } from '../../cli/terminal/prompt.js';
import { logFailure } from '../../cli/wal/log-failure.js';
import { logPaths, withLog } from '../../cli/wal/log-reading.js';
import { summaryJson, summaryText } from '../../cli/wal/replay-summary.js';
import { tellUnchecked } from '../../cli/write/unchecked.js';
import { INCOMPLETE_FLAG } from '../../cli/write/write-target.js';
import type { MemberLog } from '../../tools/replay/outcomes/member-log.js';
import { choosePace } from '../../tools/write/wal-replay/choose-pace.js';
import { replayConflicts } from '../../tools/write/wal-replay/endangered-keys.js';
import { LogReplay, type Pace } from '../../tools/write/wal-replay/log-replay.js';
import { WriteCheck } from '../../tools/write/write-check.js';
import { FLAG_REMEDIES } from '../../tools/write/write-policy.js';

const FLAGS = {
  to: valueFlag('string', '', 'endpoints of the cluster that gets the writes', {
    ifRepeated: 'refuse',
  }),
  speed: valueFlag('string', '1x', 'factor by which to shorten the recorded pauses, or max'),
  rate: valueFlag('uint', '0', 'writes per second, in place of the recorded times'),
  'start-index': valueFlag('uint', '0', 'index of the first entry to send'),
  ...MEMBER_FLAGS,
  ...FROM_OR_INDEX_FLAG,
  ...LOG_FLAGS,
  ...CONFIRM_FLAGS,
  yes: {
    ...CONFIRM_FLAGS.yes,
    description: 'replace and delete keys of that cluster without asking',
  },
  ...INCOMPLETE_FLAG,
};

const YES_HINT = '--yes replays the writes without asking';

/** `wal replay`, which only etcdkit has: sends the writes of a log to another cluster. */
export default class WalReplay extends ClientCommand<typeof FLAGS> {
  static override summary = 'Replays the writes in a WAL against another cluster';
  static override description =
    'Sends the puts, deletions, transactions and leases of a WAL to another cluster, in their order and with the recorded pauses, and sums up what that cluster did differently. Asks first if they would replace or delete keys that the cluster has. Requests that were refused or not committed are left out, and a transaction whose comparison failed fails again. A WAL written by etcd has no timestamps, so its writes are sent at an even rate. Authentication and TLS flags apply to the target cluster.';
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
    const { source, index: from = 0 } = sourceAndIndex(input);
    const names = source === '' ? positionals : [source, ...positionals];
    const paths = logPaths(await this.openMembers(names), 'wal replay');
    if (flags.to === '') throw badArguments('wal replay needs --to: an endpoint');
    const speed = speedOf(flags.speed);
    if (input.given.has('speed') && flags.rate > 0n) {
      throw badArguments('--speed and --rate cannot be used together');
    }
    const asJson = this.requireFormat() === 'json';
    const write = (content: string | Uint8Array) => this.write(content);
    await withLog(this.terminal, write, paths, flags, async (log, display) => {
      const { outline, files } = log.reader;
      const path = files.dataDirectory ?? paths[0];
      const outcomes = await display.outcomesOf(log);
      const pace = await this.#pace(log, speed, flags);
      const limits = log.limits({ from });
      for (const note of limits.notes) display.tell(`${note}\n`);
      const hint = FLAG_REMEDIES.incomplete;
      const missing = (flags['allow-incomplete'] ? [] : limits.faults).map(
        (text): Shortfall => ({ kind: 'missing-in-log', text, hint }),
      );
      display.stop();
      await this.withSession(async (session) => {
        const client = await (await session.atEndpoints(flags.to.split(','))).client();
        const { header } = await client.maintenance.status(session.deadline());
        if (header?.clusterId === outline.identity.clusterId) {
          throw new CommandFailure(
            ExitCode.Error,
            `${flags.to} is the cluster that wrote this WAL`,
          );
        }
        const callOptions = () => ({ ...session.deadline(), expected: 'any' as const });
        const conflicts = flags.yes
          ? []
          : await replayConflicts(log.reader, outcomes, from, { client, callOptions });
        const hindrances = [...missing, ...conflicts.map((each) => ({ ...each, hint: YES_HINT }))];
        if (flags['dry-run']) {
          await this.#dryRun(log, from, flags.to, new WriteCheck(client, callOptions), asJson);
          return requireNoShortfall(hindrances, 'nothing would be written');
        }
        const [conflict] = missing.length > 0 || asJson ? [] : conflicts;
        if (!conflict || !(await agrees(this.terminal, `${conflict.text}\nReplay the writes?`)))
          requireNoShortfall(hindrances, 'nothing was written');
        const signal = abortedBySignals();
        const replay = new LogReplay({ client, callOptions, clock: nodeClock, pace, signal });
        const started = nodeClock.monotonicMillis();
        const failure = await this.#send(log, from, replay);
        const seconds = (nodeClock.monotonicMillis() - started) / 1000;
        const { counts } = replay;
        // The summary is printed even after a failure, because it says how far the replay got.
        await this.write(
          asJson ? summaryJson(counts, seconds) : summaryText(counts, seconds, path, flags.to),
        );
        if (failure !== undefined) throw failure;
        if (signal.aborted) throw new CommandFailure(ExitCode.Interrupted, 'interrupted');
        requireNoShortfall(replay.shortfalls);
      });
    });
  }

  /** Prints which entries would be replayed. */
  async #dryRun(
    log: MemberLog,
    from: number,
    to: string,
    check: WriteCheck,
    asJson: boolean,
  ): Promise<void> {
    await check.noteAnyWrites();
    const unchecked = tellUnchecked(check.unchecked, this.terminal);
    const { outline } = log.reader;
    const [first, last] = [Math.max(from, outline.firstIndex), outline.lastIndex];
    const json = JSON.stringify({ dry_run: true, first_index: first, last_index: last, unchecked });
    const text = `The writes in entries ${first} to ${last} would be sent to ${to}.`;
    return this.write(`${asJson ? json : text}\n`);
  }

  /**
   * Runs the replay with a progress line. If it fails, returns the failure instead of throwing it.
   */
  async #send(
    log: MemberLog,
    from: number,
    replay: LogReplay,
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
      progress.update(
        done,
        total,
        `${done} of ${counted(total, 'entry', 'entries')}, ${counted(sent, 'request')}${problems}`,
      );
    };
    let index = start;
    const timer = nodeClock.setPeriodic(1_000, () => show(index));
    try {
      await replay.run(log.reader, outcomes, from, (reached) => {
        index = reached;
      });
      if (!replay.wasDenied) return undefined;
      return new CommandFailure(
        ExitCode.Error,
        'the user lacks permission for some writes in the WAL',
      );
    } catch (error) {
      const failure = logFailure(error, files.directory);
      return failure instanceof CommandFailure ? failure : callFailure(error);
    } finally {
      timer.cancel();
      progress.end();
    }
  }

  /** Chooses when to send the writes. Prints a message if the log contains no times. */
  async #pace(log: MemberLog, speed: number, { rate }: FlagValues<typeof FLAGS>): Promise<Pace> {
    if (rate > 0n) return { kind: 'rate', perSecond: Number(rate) };
    const { pace, isAverage } = await choosePace(log, speed, this.readsCopies);
    if (pace.kind === 'rate') {
      const reason = isAverage ? ', the average between its files' : '';
      this.terminal.error(
        `The WAL has no timestamps. Sending ${pace.perSecond} writes per second${reason}; --rate changes that.\n`,
      );
    }
    return pace;
  }
}

/** @throws CommandFailure */
function speedOf(text: string): number {
  if (text === 'max') return Number.POSITIVE_INFINITY;
  const speed = /^\d+(\.\d+)?x?$/.test(text) ? Number.parseFloat(text) : 0;
  if (speed > 0) return speed;
  throw badArguments('--speed must be a factor such as 10x, or max');
}
