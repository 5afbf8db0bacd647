import type { Facts } from '../../../src/tools/doctor/facts.js';
import type { Cause } from '../../../src/tools/doctor/incident.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { type Scrape, seriesOf } from '../../../src/tools/doctor/series/series.js';
import { shownIncidents } from '../../../src/tools/doctor/slowness/summary.js';
import { cluster } from '../../tools/doctor/facts.js';
import { factsOfLogs } from '../../tools/doctor/slow-logs.js';
import { type Look, type Recording, scrapesOf } from './recordings.js';

const HOUR_MILLIS = 3_600_000;
/** These verdicts report an effect of any fault, and make no claim about its cause. */
const SYMPTOMS = ['slow-requests', 'failing-requests', 'slow-watchers', 'no-answer', 'incomplete'];

/** What a scenario has injected. */
interface Truth {
  readonly causes: readonly Cause['id'][];
  readonly culprit?: RegExp;
}

/** The sources that the doctor is given. */
interface Sources {
  readonly isLive?: boolean;
  readonly cluster?: boolean;
  readonly logs?: 'all' | 'one';
  readonly metrics?: (scrapes: Record<string, Scrape[]>) => Record<string, Scrape[]>;
}

const all = <T>(members: Record<string, T>) => members;
const lastMember = <T>(members: Record<string, T>) =>
  Object.fromEntries(Object.entries(members).slice(-1));
const eachMember =
  (change: (scrapes: Scrape[]) => Scrape[]) => (members: Record<string, Scrape[]>) =>
    Object.fromEntries(Object.entries(members).map(([name, scrapes]) => [name, change(scrapes)]));
const without = (metric: RegExp) =>
  eachMember((scrapes) =>
    scrapes.map(({ time, samples }) => ({
      time,
      samples: Object.fromEntries(Object.entries(samples).filter(([key]) => !metric.test(key))),
    })),
  );
/** Leaves the whole fault between two scrapes, as an interval of a minute does. */
const seldom = eachMember((scrapes) => [...scrapes.slice(0, 3), ...scrapes.slice(-2)]);

const scrapes = memoized(scrapesOf);
const digests = {
  all: memoized(({ logs }: Look) => factsOfLogs(logs, 0).slowness),
  one: memoized(({ logs }: Look) => factsOfLogs(lastMember(logs), 0).slowness),
};

function memoized<Key extends object, Value>(compute: (key: Key) => Value) {
  const known = new WeakMap<Key, Value>();
  return (key: Key): Value => {
    const value = known.get(key) ?? compute(key);
    known.set(key, value);
    return value;
  };
}

function view(sources: Sources): (recording: Recording) => Facts {
  return (recording) => {
    const look = sources.isLive ? recording.live : recording.afterwards;
    const readAt = look.readAt + (sources.isLive || sources.cluster ? 0 : HOUR_MILLIS);
    const digest = sources.logs && digests[sources.logs](look);
    const members = Object.entries(sources.metrics?.(scrapes(recording)) ?? {}).map(([name, own]) =>
      seriesOf(
        name,
        own.filter(({ time }) => time <= readAt),
      ),
    );
    return {
      ...(sources.cluster ? look.facts : cluster([], { atMillis: readAt })),
      slowness: digest && { ...digest, readAt },
      history: sources.metrics && { start: 0, end: readAt, stepMillis: 3000, members },
    };
  };
}

/** The situations in which the doctor has all logs and metrics. */
export const FULL_VIEWS = {
  live: view({ isLive: true, cluster: true, logs: 'all', metrics: all }),
  afterwards: view({ cluster: true, logs: 'all', metrics: all }),
  'afterwards, without the cluster': view({ logs: 'all', metrics: all }),
};

/** In the others it may miss the cause, but must name no wrong one. */
export const VIEWS = {
  ...FULL_VIEWS,
  'live, without Prometheus': view({ isLive: true, cluster: true, logs: 'all' }),
  'live, without logs': view({ isLive: true, cluster: true, metrics: all }),
  'live, from the cluster alone': view({ isLive: true, cluster: true }),
  'live, from Prometheus alone': view({ isLive: true, metrics: all }),
  'live, from the logs alone': view({ isLive: true, logs: 'all' }),
  'afterwards, without Prometheus': view({ cluster: true, logs: 'all' }),
  'afterwards, without logs': view({ cluster: true, metrics: all }),
  'afterwards, from the cluster alone': view({ cluster: true }),
  'afterwards, from Prometheus alone': view({ metrics: all }),
  'afterwards, from the logs alone': view({ logs: 'all' }),
  'afterwards, from one log': view({ logs: 'one' }),
  "afterwards, from one member's metrics": view({ metrics: lastMember }),
  'afterwards, without etcd_debugging metrics': view({ metrics: without(/^etcd_debugging_/) }),
  'afterwards, without gRPC metrics': view({ metrics: without(/^grpc_/) }),
  'afterwards, without process metrics': view({ metrics: without(/^process_/) }),
  'afterwards, without buckets': view({ metrics: without(/_bucket\{/) }),
  'afterwards, from rare scrapes': view({ metrics: seldom }),
  'afterwards, from rare scrapes and logs': view({ logs: 'all', metrics: seldom }),
  'afterwards, from saved metrics': (recording: Recording): Facts => {
    const savedMetrics = Object.entries(scrapes(recording)).map(([name, own]) =>
      seriesOf(name, own.slice(-1)),
    );
    return { ...view({})(recording), savedMetrics };
  },
};

/** Returns the causes in the order of the report. A verdict that does not hedge counts as certain. */
export function causesIn(facts: Facts): Cause[] {
  const verdicts = diagnose(facts);
  const incidents = shownIncidents(facts, verdicts);
  const causes = incidents.flatMap((incident) => incident.causes);
  return [
    ...verdicts.map((verdict): Cause => {
      const cause = causes.find(({ title }) => title === verdict.title);
      return { ...verdict, confidence: cause?.confidence ?? 'certain' };
    }),
    ...incidents.flatMap(({ state, causes }) => (state === 'ongoing' ? [] : causes)),
  ];
}

/** Whether the injected faults, all of them, come first. */
export function namesCauseFirst({ causes, culprit }: Truth, found: readonly Cause[]): boolean {
  const first = found.slice(0, causes.length);
  const hasCulprit = culprit?.test(first[0]?.title ?? '') ?? true;
  return hasCulprit && causes.every((id) => first.some((cause) => cause.id === id));
}

/** Returns the causes that were named, also as likely or in second place, and were not injected. */
export function wrongCauses({ causes }: Truth, found: readonly Cause[]): Cause[] {
  // A defragmentation is staged with delayed syncs, so there the disk is slow too.
  const right = [
    ...causes,
    ...SYMPTOMS,
    ...(causes.includes('blocking-defrag') ? ['slow-disk'] : []),
  ];
  return found.filter(({ id }) => !right.includes(id));
}
