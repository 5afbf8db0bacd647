/** Finds links between the members that were slow or broken, and members that fell behind. */

import { many } from '../../../../base/counted.js';
import { durationText } from '../../../../base/period.js';
import { CHANGE_FACTOR } from '../../series/baseline.js';
import { either, SIGNALS } from '../../series/signals.js';
import type { Step } from '../../verdict.js';
import { measureOf } from '../digest/tally.js';
import { slowReadsOf } from '../evidence/probes.js';
import { slowSecondsIn } from '../evidence/symptoms.js';
import { hadFastDisk } from './disk.js';
import {
  type Detector,
  type Explanation,
  isExplained,
  MAJOR_SHARE,
  MINOR_SHARE,
  measuredShare,
  type Scene,
  type Witness,
  wasBusy,
  wasIdle,
} from './scene.js';
import { namesText, whenText } from './wording.js';

/** A paused member's connections all time out when it wakes. One that runs keeps on reporting it. */
const KEPT_TRYING_MILLIS = 4000;
/** More than the round trips to one of two peers, also if those were counted once more. */
const MOST = 2 / 3;

/** The round trips from one member to its peers. */
interface Links extends Pick<Witness, 'source'> {
  readonly witness: Witness;
  readonly seconds: number;
  /** A follower's request needs up to four, so it is slow if each takes over 25 ms. */
  readonly slowShare: number;
}

const MEASURE_LINKS: Step = {
  text: "Measure round trips and packet loss between the members' machines, with ping or mtr",
};

export const slowNetwork: Detector = (scene, found) => {
  const { witnesses } = scene;
  // etcd times a request to its peer, which is also slow if either process is busy or paused.
  const isDistorted =
    witnesses.some(
      (each) => wasBusy(scene, each) || hadLateHeartbeats(each) || each.gaps.length > 0,
    ) || found.some(({ id }) => id === 'member-paused');
  const links = witnesses.map(linksOf).filter(({ witness, seconds }) => {
    const usual = witness.before.roundTrip;
    // A distance that is always there explains nothing new.
    const isNews = Number.isNaN(usual) ? found.length === 0 : seconds >= CHANGE_FACTOR * usual;
    return seconds > 0 && isNews && wasIdle(scene, witness);
  });
  // One peer that does not run spoils up to half of the round trips of the others, but not its own.
  const areAllFar =
    links.length >= Math.max(witnesses.length, 3) &&
    links.every(({ slowShare }) => slowShare >= MAJOR_SHARE);
  const far = links.filter(({ slowShare }) => areAllFar || slowShare > MOST);
  if (isDistorted || far.length === 0) return [];
  return [
    {
      id: 'slow-network',
      title: 'The network between the members was slow',
      confidence: far.some(
        ({ witness, source }) => source !== 'totals' && slowReadsOf(witness.live).length > 0,
      )
        ? 'certain'
        : 'likely',
      at: far.map(({ witness }) => witness),
      evidence: far.map(
        (each) =>
          `${each.witness.name}: round trips to its peers took ${durationText(1000 * each.seconds)} on average${whenText(each)}`,
      ),
      next: [
        MEASURE_LINKS,
        {
          text: 'Every write and linearizable read needs such a round trip. Keep the members in one region, on links that other traffic does not fill',
        },
      ],
    },
  ];
};

function linksOf(witness: Witness): Links {
  // etcd records a round trip every 30 s, so the doctor's own sample seldom has one.
  const totals = witness.source === 'sample' ? witness.totals : undefined;
  const span = totals ?? witness.span;
  return {
    witness,
    source: totals === undefined ? witness.source : 'totals',
    seconds: SIGNALS.roundTrip.valueIn(span),
    slowShare: 1 - span.increase('roundTripsUpTo25ms') / span.increase('roundTrips'),
  };
}

/** A peer that has ended refuses connections. If they time out although all run, a link is gone. */
export const brokenLinks: Detector = ({ witnesses }) => {
  const timeoutsOf = ({ tally }: Witness) => measureOf(tally, 'peerTimeout');
  const haveAllTried = witnesses.every((each) => timeoutsOf(each).total >= KEPT_TRYING_MILLIS);
  // Two logs may be those of the survivors.
  if (witnesses.length < 3 || !haveAllTried) return [];
  return [
    {
      id: 'slow-network',
      title: `${namesText(witnesses)} kept running, but lost contact with peers`,
      confidence: 'likely',
      at: witnesses,
      evidence: witnesses.map(
        (each) =>
          `${each.name}: ${many(timeoutsOf(each).count, 'connection')} or probes to peers timed out or found no route`,
      ),
      next: [MEASURE_LINKS],
    },
  ];
};

/** Names a member that did not get the entries that the others had committed. */
export const laggingMember: Detector = (scene, found) =>
  scene.witnesses.flatMap((witness): Explanation[] => {
    const { name, span } = witness;
    const entries = span.highest('unreceivedEntries');
    // The last entries of a leader that stands still reach nobody. Those are no second's worth.
    const perSecond = scene.witnesses.map((each) => either(each.span.rate('committedIndex'), 0));
    if (!haveOthersServed(scene, witness)) return [];
    if (!(entries > Math.max(...perSecond)) || isExplained(witness, found) || !hadFastDisk(witness))
      return [];
    return [
      {
        id: 'member-lags',
        title: `${name} fell behind the other members, and its clients waited for it to catch up`,
        confidence: 'certain',
        at: [witness],
        evidence: [
          `${name} lacked at least ${many(entries, 'committed entry', 'committed entries')}, while its disk was fast`,
        ],
        next: [
          {
            text: `Measure the bandwidth and packet loss from the leader to ${name}: that link must carry every write`,
          },
          { text: 'Until it has caught up, send its clients to the other members' },
        ],
      },
    ];
  });

/** A leader in trouble leaves its followers behind too. Then the clients of all members wait. */
function haveOthersServed(scene: Scene, witness: Witness): boolean {
  const others = scene.witnesses.filter((each) => each !== witness);
  return (
    !others.some(hadLateHeartbeats) &&
    others.some(
      (each) =>
        each.source !== undefined &&
        measuredShare(scene, each, slowSecondsIn(each.span)) < MINOR_SHARE,
    )
  );
}

function hadLateHeartbeats({ during }: Witness): boolean {
  return during.lateHeartbeats >= SIGNALS.lateHeartbeats.floor;
}
