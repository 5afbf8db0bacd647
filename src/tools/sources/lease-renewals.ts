import { type KeyText, keyText } from '../../base/bytes.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { MAX_LEASES, renewalOf } from '../decoding/lease-clocks.js';
import { isOpen, KeyVersions, missingVersions, type Stretch } from '../past/key-versions.js';
import { isRunning } from './abilities.js';
import {
  type KeySource,
  keyAt,
  prefixRange,
  type SourceChange,
  type SourceRange,
  type SourceRevisions,
  type TimesRequest,
} from './source.js';

/*
 * Finds the renewals of Kubernetes' Leases in a long history, without a watch that would make etcd go
 * through all of it. `LeaseClocks` looks at only a few Leases, the *witnesses*. Bisection with point
 * reads finds their renewals around the times that are asked for. Those among the listed changes are
 * all read. Any other revision gets wider bounds, which are still true.
 */

/** So many renewals are fetched by point reads in any case, and so many if a watch is costly. */
const FEW_READS = 200;
const MAX_READS = 4000;
/** This many Leases of a range are looked at, to find witnesses among them. */
const LISTED_LEASES = 4 * MAX_LEASES;
/** The whole history is halved this often in any case, for rough times of all revisions. */
const COARSE_ROUNDS = 3;
/**
 * So many stretches on each side of a wanted one are halved too. In the end they have the renewals that
 * bound the wanted ones. On the way they show if a clock was set back, and so passed a time twice.
 */
const NEIGHBOURS = 2;
/** An action may reach this many revisions beyond those that are asked for. */
const MARGIN_REVISIONS = 1000;

/** A witness with more renewals than this is not remembered. */
const MAX_REMEMBERED_RENEWALS = 2000;

/** The witnesses of the last reading, so that a live view fetches each renewal only once. */
export interface WitnessMemory {
  witnesses: ReadonlyMap<KeyText, KeyVersions>;
}

/** Yields renewals of the Leases in a directory, in the order of their revisions. */
export async function* sampledRenewals(
  source: KeySource,
  directory: string,
  { current, compacted }: SourceRevisions,
  request: TimesRequest,
  memory: WitnessMemory,
): AsyncGenerator<readonly SourceChange[]> {
  const oldest = Math.max(1, compacted);
  const range = prefixRange(Buffer.from(directory));
  const keys = await chooseWitnesses(source, directory, [current, oldest], request);
  const open = async (key: Buffer): Promise<[KeyText, KeyVersions]> => {
    const known = memory.witnesses.get(keyText(key));
    const earlier = known && known.versions.length <= MAX_REMEMBERED_RENEWALS ? known : undefined;
    const readAt = (revision: number) => keyAt(source, key, revision);
    return [keyText(key), await KeyVersions.open(readAt, oldest, current, earlier)];
  };
  const byKey = new Map(await Promise.all(keys.map(open)));
  memory.witnesses = byKey;
  const witnesses = [...byKey.values()];
  const readIn = (from: number, to: number): SourceChange[] =>
    witnesses
      .flatMap(({ versions }) => versions)
      .filter(({ modRevision }) => from <= modRevision && modRevision <= to)
      .sort((a, b) => a.modRevision - b.modRevision)
      .map((keyValue) => ({ isDelete: false, keyValue }));
  const focus = new Focus(witnesses, request);
  await narrowAll(witnesses, (stretches, round) =>
    round < COARSE_ROUNDS ? stretches : focus.edges(stretches),
  );
  const listed = witnesses.flatMap(({ stretches }) => focus.listed(stretches).filter(isOpen));
  const count = listed.reduce((sum, stretch) => sum + unreadRenewals(stretch), 0);
  const from = Math.min(...listed.map(({ before }) => before.last + 1));
  const to = Math.max(...listed.map(({ after }) => after.first - 1));
  const isCostly = async () => isRunning(source) && (await source.isCostly(range, { from, to }));
  if (count <= FEW_READS || (count <= MAX_READS && (await isCostly()))) {
    await narrowAll(witnesses, (stretches) => focus.listed(stretches));
    return yield readIn(compacted + 1, current);
  }
  yield readIn(compacted + 1, from - 1);
  for await (const changes of source.changes({ range, from, to })) {
    const renewals = changes.filter(({ keyValue }) => byKey.has(keyText(keyValue.key)));
    for (const [name, witness] of byKey) {
      if (witness.versions.length > MAX_REMEMBERED_RENEWALS) continue;
      const own = renewals.filter((each) => !each.isDelete && keyText(each.keyValue.key) === name);
      witness.add(own.map(({ keyValue }) => keyValue));
    }
    yield renewals;
  }
  yield readIn(to + 1, current);
}

/** Of a Lease that was created within the stretch, this counts the renewals since then. */
function unreadRenewals(stretch: Stretch): number {
  return missingVersions(stretch) ?? Math.max(0, (stretch.after.keyValue?.version ?? 0) - 1);
}

/**
 * Halves the chosen stretches again and again, until they have no unread renewals. It gives up after
 * many more reads than were foreseen, which leaves wider bounds.
 */
async function narrowAll(
  witnesses: readonly KeyVersions[],
  choose: (stretches: readonly Stretch[], round: number) => readonly Stretch[],
): Promise<void> {
  for (let round = 0, reads = 0; reads < 2 * MAX_READS; round++) {
    const chosen = witnesses.map(({ stretches }) => choose(stretches, round).filter(isOpen));
    if (chosen.every(({ length }) => length === 0)) return;
    reads += chosen.flat().length;
    await Promise.all(witnesses.map((witness, at) => witness.narrow(chosen[at] ?? [])));
  }
}

/**
 * Returns the keys of some Leases of the control plane, and of some others. The oldest state adds
 * those that have been deleted since. A Lease that nobody has renewed since then is of no use.
 */
async function chooseWitnesses(
  source: KeySource,
  directory: string,
  [current, oldest]: readonly [number, number],
  { decoding }: TimesRequest,
): Promise<Buffer[]> {
  const all = prefixRange(Buffer.from(directory));
  const control = prefixRange(Buffer.from(`${directory}kube-system/`));
  const others = [
    { key: all.key, rangeEnd: control.key },
    { key: control.rangeEnd, rangeEnd: all.rangeEnd },
  ];
  const list = async (ranges: readonly SourceRange[], revision: number): Promise<KeyValue[]> => {
    const pages = ranges.map((range) => source.page({ range, revision, limit: LISTED_LEASES }));
    return (await Promise.all(pages)).flatMap(({ keyValues }) => keyValues);
  };
  const choose = async (ranges: readonly SourceRange[]): Promise<Buffer[]> => {
    const [present, past] = await Promise.all([list(ranges, current), list(ranges, oldest)]);
    const names = new Set(present.map(({ key }) => keyText(key)));
    return [
      ...present.filter(({ modRevision }) => modRevision > oldest),
      ...past.filter(({ key }) => !names.has(keyText(key))),
    ]
      .filter(({ key, value }) => renewalOf(key, value, decoding) !== undefined)
      .slice(0, MAX_LEASES)
      .map(({ key }) => key);
  };
  return (await Promise.all([choose([control]), choose(others)])).flat();
}

/** The first and the last of some times or revisions. */
type Ends = readonly [number, number];

/** The times and revisions that a request is about. */
class Focus {
  readonly #request: TimesRequest;
  /** A time may be meant by the cluster's clock. That is this far ahead, if it is. */
  readonly #aheadMillis: number;
  readonly #times = new WeakMap<KeyValue, number | undefined>();

  constructor(witnesses: readonly KeyVersions[], request: TimesRequest) {
    this.#request = request;
    const times = witnesses.map(({ versions }) => this.#timeOf(versions.at(-1)) ?? 0);
    this.#aheadMillis = Math.max(0, Math.max(...times) - nodeClock.wallMillis());
  }

  /**
   * Returns the stretches of one witness around the wanted times and the ends of the listed changes.
   * The first and the last ones tell how old the history is, and whether Kubernetes still runs.
   */
  edges(stretches: readonly Stretch[]): Stretch[] {
    const isWanted = stretches.map((stretch) => this.#touches(stretch));
    const isNear = (at: number): boolean =>
      isWanted.slice(Math.max(0, at - NEIGHBOURS), at + NEIGHBOURS + 1).includes(true);
    const isEnd = (at: number): boolean => at <= 1 || at === stretches.length - 1;
    return stretches.filter((stretch, at) => (isEnd(at) || isNear(at)) && !this.#isListed(stretch));
  }

  /** Returns the stretches whose renewals are all among the listed changes. */
  listed(stretches: readonly Stretch[]): Stretch[] {
    return stretches.filter((stretch) => this.#isListed(stretch));
  }

  #isListed(stretch: Stretch): boolean {
    const contains = ([first, last]: Ends, [from, to]: Ends) => first <= from && to <= last;
    return this.#compareListed(stretch, contains);
  }

  #touches(stretch: Stretch): boolean {
    const overlaps = ([first, last]: Ends, [from, to]: Ends) => first <= to && from <= last;
    const hasMoment = (millis: number): boolean =>
      [millis, millis + this.#aheadMillis].some((at) => overlaps([at, at], this.#timesOf(stretch)));
    return (this.#request.moments ?? []).some(hasMoment) || this.#compareListed(stretch, overlaps);
  }

  #compareListed(stretch: Stretch, holds: (listed: Ends, own: Ends) => boolean): boolean {
    const { moments, listed = moments ? undefined : {}, revisions } = this.#request;
    if (listed === undefined) return false;
    const { since = -Infinity, until = Infinity } = listed;
    const { from = 0, to = Infinity } = revisions ?? {};
    return (
      holds([since, until + this.#aheadMillis], this.#timesOf(stretch)) &&
      holds(
        [from - MARGIN_REVISIONS, to + MARGIN_REVISIONS],
        [stretch.before.last, stretch.after.first],
      )
    );
  }

  /** An end without a time may be any time. So may both, if the clock was set back between them. */
  #timesOf({ before, after }: Stretch): Ends {
    const first = this.#timeOf(before.keyValue) ?? -Infinity;
    const last = this.#timeOf(after.keyValue) ?? Infinity;
    return first <= last ? [first, last] : [-Infinity, Infinity];
  }

  #timeOf(keyValue: KeyValue | undefined): number | undefined {
    if (keyValue === undefined) return undefined;
    const { key, value } = keyValue;
    if (!this.#times.has(keyValue))
      this.#times.set(keyValue, renewalOf(key, value, this.#request.decoding)?.millis);
    return this.#times.get(keyValue);
  }
}
