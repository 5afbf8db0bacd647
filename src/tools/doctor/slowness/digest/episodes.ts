/** Joins the slots into episodes, and leaves out what a healthy but busy member logs too. */

import { median } from '../../series/numbers.js';
import { CHRONIC, runsOf, spanOf, withPeaksApart } from '../../series/runs.js';
import type { Episode, MemberEvent, SlownessFacts, Tally } from '../../slowness-facts.js';
import {
  isFrequent,
  isSerious,
  STALL_MILLIS,
  talliesByMember,
  withoutRestarts,
} from './severity.js';
import { longestRequestIn, measureOf } from './tally.js';
import { isNotable, type Slot } from './time-slots.js';

/** Slots that are not notable belong to an episode if they are this close. */
const EDGE_MILLIS = 5000;
/** An event this long before an episode may have set it off. */
const LEAD_MILLIS = 15_000;
const MAX_EVENTS = 100;
/** As many as an hourly job causes in half a day. */
const MIN_SPIKES = 12;

export function episodesOf(
  slots: readonly Slot[],
  events: readonly MemberEvent[],
): Pick<SlownessFacts, 'episodes' | 'spikes' | 'latest'> {
  const episodes: Episode[] = [];
  const left = new Set(slots);
  const quiet = slots.filter((slot) => !isNotable(slot));
  const runs = runsOf(slots.filter(isNotable)).flatMap((run) =>
    withPeaksApart(run, ({ tally }) => longestDelayIn(tally), STALL_MILLIS),
  );
  for (const run of runs) {
    const { start, end } = spanOf(run);
    const near = quiet.filter(
      (slot) =>
        slot.tally.start >= start - EDGE_MILLIS &&
        slot.tally.end <= end + EDGE_MILLIS &&
        left.has(slot),
    );
    const episode = episodeOf([...run, ...near], events, lullIn(run));
    if (!isSerious([...run, ...near], episode.events)) continue;
    episodes.push(episode);
    for (const slot of [...run, ...near]) left.delete(slot);
  }
  // Slowness that is mild at each moment may still not go away, such as a periodic list.
  const mild = runsOf(withoutRestarts([...left], events), CHRONIC.millis);
  const frequent = mild.filter(isFrequent);
  episodes.push(...frequent.map((run) => episodeOf(run, [], 0)));
  const rest = mild.filter((run) => !frequent.includes(run)).flat();
  const latest = runsOf(rest, EDGE_MILLIS).at(-1);
  return {
    episodes: episodes.sort((a, b) => a.start - b.start),
    spikes: spikesIn(rest),
    latest: latest && episodeOf(latest, [], 0),
  };
}

/** Joins the bursts that are too brief and too far apart for an episode, if there are many. */
function spikesIn(slots: readonly Slot[]): SlownessFacts['spikes'] {
  const bursts = runsOf(slots.filter(isNotable));
  if (bursts.length < MIN_SPIKES) return undefined;
  return { ...episodeOf(bursts.flat(), [], 0), count: bursts.length };
}

function episodeOf(slots: Slot[], events: readonly MemberEvent[], lullMillis: number): Episode {
  const tallies = talliesByMember(slots);
  const { start, end } = spanOf(tallies);
  // A crash just afterwards may be its result, as when large lists use up the memory.
  const related = events.filter(
    (event) =>
      event.start <= end + (event.kind === 'crash' ? EDGE_MILLIS : 0) &&
      event.end >= start - LEAD_MILLIS,
  );
  return { start, end, lullMillis, tallies, events: related.slice(0, MAX_EVENTS) };
}

function longestDelayIn(tally: Tally): number {
  const stalls = [measureOf(tally, 'fsync').max, measureOf(tally, 'heartbeatGap').max];
  return Math.max(longestRequestIn(tally), ...stalls);
}

/** Returns the usual time between bursts, if there are enough of them to expect another. */
function lullIn(run: readonly Slot[]): number {
  const bursts = runsOf(run, EDGE_MILLIS).map(spanOf);
  const lulls = bursts.slice(1).map(({ start }, at) => start - (bursts[at]?.end ?? start));
  return lulls.length < 4 ? 0 : median(lulls);
}
