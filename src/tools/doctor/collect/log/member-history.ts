/** Divides the server log of one member into runs, and turns them into facts. */

import type { AlarmKind } from '../../facts.js';
import type { LogEvent, LogFacts, LogRun, Quotation } from '../../log-facts.js';
import { isLaunchError } from '../../log-messages.js';
import { detached, type LogRecord, type MemberLog } from '../../server-log/record.js';
import { withoutSecrets } from '../settings/secrets.js';
import { Milestones } from './milestones.js';
import { RejectionCounter } from './rejections.js';
import { READY, Run } from './run.js';
import { SETTINGS_LINE } from './start-lines.js';
import { incomingOf, shortened, type Trouble, troubleIn } from './trouble.js';

const MAX_RUNS = 50;
const MAX_SHOWN_CHARACTERS = 300;
/** A run that has neither served nor failed within this time is no longer just starting. */
const START_MILLIS = 10_000;
/** A line this long after the end of a run is of another, whose start `--log-level=warn` hides. */
const SHUTDOWN_MILLIS = 120_000;

/** Lines that come once in each start, in this order. Each release and embedder has only some. */
const START_LINES = [
  /^Running: ?$|^etcdmain: etcd Version: /,
  /^starting an etcd server|^embed: name = /,
];
const PAST_START = START_LINES.length;
const DISARMED = /^(?:etcdserver: )?alarm disarmed/;

export class MemberHistory {
  readonly #earlier: Run[] = [];
  readonly #milestones = new Milestones();
  readonly #rejections = new RejectionCounter();
  #run = new Run(undefined, this.#milestones);
  /** The index of the next of {@link START_LINES} that the present run may still log. */
  #startPhase = PAST_START;
  /** The last of the earlier runs that has served. It outlives a long crash loop. */
  #served: Run | undefined;
  /** Alarms are stored, so they last beyond a run. */
  readonly #alarms = new Map<AlarmKind, LogEvent>();

  add(record: LogRecord): void {
    const trouble = troubleIn(record);
    const phase = START_LINES.findIndex((pattern) => pattern.test(record.message));
    if (this.#beginsRun(record, phase, trouble)) {
      this.#beginRun(record.time);
      this.#run.lacksStart = true;
    }
    if (phase >= 0 || trouble?.isFatal || isOfStart(record)) this.#run.lacksStart = false;
    if (phase >= 0) this.#startPhase = phase + 1;
    this.#run.add(record, trouble);
    if (this.#run.hasServed) this.#startPhase = PAST_START;
    this.#followAlarms(record, trouble);
    this.#milestones.add(record, this.#run.hasServed);
    const incoming = incomingOf(record);
    if (incoming !== undefined) this.#rejections.add(incoming);
  }

  /** Takes a line about a single request, which only shows that the member still runs. */
  addRequest({ time }: LogRecord): void {
    if (this.#run.end === undefined) this.#run.lastTime = time ?? this.#run.lastTime;
  }

  /** @param secrets the secret values among the members' settings */
  facts(log: MemberLog, secrets: readonly string[]): LogFacts {
    const run = this.#judgedRun();
    // A start that fails early logs little of itself, so the earlier runs fill in.
    const known = [this.#served ?? [], this.#earlier, run].flat();
    const latest = <Key extends keyof Run>(key: Key) =>
      known.findLast((each) => each[key] !== undefined)?.[key];
    const settings = Object.assign({}, ...known.map((each) => each.settings));
    const shownText = (text: string): string =>
      shortened(withoutSecrets(text, secrets), MAX_SHOWN_CHARACTERS);
    const shown = <Event extends Quotation>(event: Event): Event => ({
      ...event,
      text: shownText(event.text),
    });
    const { warnings } = run;
    const earlierFailure = latestFailure(this.#earlier.filter((each) => each !== run));
    const former = this.#served === run ? undefined : this.#served;
    return {
      source: log.sources.at(-1) ?? '-',
      isOfEtcd: true,
      isFragment: log.isFragment,
      firstTime: log.firstTime,
      lastTime: log.lastTime,
      origin: log.origin,
      memberId: latest('memberId') ?? log.memberId,
      clusterId: latest('clusterId'),
      name: [settings.name, log.name].find((name) => /^[\w.-]{1,253}$/.test(name ?? '')),
      // An upgrade may be why the last start has failed, so an earlier run's version does not count.
      version: run.version,
      clusterVersion: latest('clusterVersion'),
      settings,
      members: [...(known.findLast(({ members }) => members.size > 0)?.members.values() ?? [])],
      run: summaryOf(run),
      runs: [...this.#earlier, this.#run].map(summaryOf),
      former: former && { clusterId: former.clusterId, directory: former.settings['data-dir'] },
      // The rule for an unlisted address needs the whole list of members.
      events: run.events.map((event) =>
        event.kind === 'unlisted-address'
          ? { ...event, text: withoutSecrets(event.text, secrets) }
          : shown(event),
      ),
      warnings: warnings && {
        ...warnings,
        lastMessage: warnings.lastMessage && shownText(warnings.lastMessage),
      },
      unexplained: [...run.unexplained.values()].map(shown),
      earlierFailure: earlierFailure && shown(earlierFailure),
      waitForMember: latest('waitForMember'),
      rejections: this.#rejections.all,
      alarms: Object.fromEntries([...this.#alarms].map(([kind, event]) => [kind, shown(event)])),
    };
  }

  #beginsRun(
    { message, time, format }: LogRecord,
    phase: number,
    trouble: Trouble | undefined,
  ): boolean {
    const { end, lastTime } = this.#run;
    const isPastStart = end !== undefined || this.#startPhase === PAST_START;
    if (phase >= 0) return isPastStart || phase < this.#startPhase;
    if (!isPastStart) return false;
    if (trouble?.isFatal && isLaunchError(trouble.kind)) return true;
    if (/^(pkg\/flags: )?recognized and used/.test(message)) return true;
    if (end === undefined) return false;
    if (SETTINGS_LINE.test(message)) return message.startsWith('configuring');
    // systemd reports a start that has failed before etcd could log anything.
    if (format === 'plain') return end === 'signal' && trouble?.kind === 'missing-file';
    const sinceEnd = (time ?? 0) - (lastTime ?? 0);
    return sinceEnd > (READY.test(message) || trouble?.isFatal ? START_MILLIS : SHUTDOWN_MILLIS);
  }

  #beginRun(time: number | undefined): void {
    const run = this.#run;
    if (run.hasServed) this.#served = run;
    const isEmpty = run.startTime === undefined && !run.hasServed && run.events.length === 0;
    if (!isEmpty) this.#earlier.push(run);
    if (this.#earlier.length >= MAX_RUNS) this.#earlier.shift();
    this.#run = new Run(time, this.#milestones);
    this.#startPhase = 0;
  }

  /** In a crash loop, a log may end just after a start. Only the run before shows what is wrong. */
  #judgedRun(): Run {
    const { end, hasServed, startTime = 0, lastTime = 0 } = this.#run;
    const isJustStarting = end === undefined && !hasServed && lastTime - startTime < START_MILLIS;
    const previous = this.#earlier.at(-1);
    return isJustStarting && previous?.end === 'error' ? previous : this.#run;
  }

  #followAlarms({ message, text, time }: LogRecord, trouble: Trouble | undefined): void {
    if (trouble?.kind === 'no-space' || trouble?.kind === 'corrupt') {
      const alarm = trouble.kind === 'corrupt' ? 'CORRUPT' : 'NOSPACE';
      const first = this.#alarms.get(alarm) ?? {
        ...trouble,
        text: detached(trouble.text),
        firstTime: time,
        count: 0,
      };
      this.#alarms.set(alarm, { ...first, count: first.count + 1, lastTime: time });
    } else if (this.#alarms.size > 0 && DISARMED.test(message)) {
      this.#alarms.delete(text.includes('CORRUPT') ? 'CORRUPT' : 'NOSPACE');
    } else if (this.#alarms.size > 0 && message.startsWith('finished defragment')) {
      // Since 3.6, etcd does not log that an alarm is disarmed. If it stays, refused writes show it.
      this.#alarms.delete('NOSPACE');
    }
  }
}

/** etcd also logs its settings when it closes. */
function isOfStart({ message }: LogRecord): boolean {
  return SETTINGS_LINE.test(message) && !message.startsWith('clos');
}

function latestFailure(runs: readonly Run[]): LogEvent | undefined {
  const failures = runs.flatMap(({ events }) => {
    const fatal = events.filter(({ isFatal }) => isFatal);
    return fatal.find(({ kind }) => kind !== 'fatal') ?? fatal.slice(0, 1);
  });
  const latest = failures.at(-1);
  return latest && { ...latest, count: failures.filter(({ kind }) => kind === latest.kind).length };
}

function summaryOf({ startTime, lastTime, end, hasServed, lacksStart }: LogRun): LogRun {
  return { startTime, lastTime, end, hasServed, ...(lacksStart && { lacksStart }) };
}
