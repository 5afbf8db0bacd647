import { durationText } from '../../base/period.js';
import { shownText } from '../../base/shown-key.js';
import type { TimeEvidence, TimeSpan } from '../../base/time-span.js';
import { type DecodeOptions, decodeValue } from './decode-value.js';
import { textAt } from './object-fields.js';

const LEASE_KEY = /(?:^|\/)leases\/([^/]+)\/[^/]+$/;
/**
 * Maximum number of Leases that are tracked in `kube-system`, and again in all other namespaces
 * together. The separate limit keeps the Leases of nodes from crowding out the control plane's.
 */
export const MAX_LEASES = 12;
/** Maximum number of holders and of renewals that are kept. The latest ones are kept. */
const MAX_HOLDERS = 64;
const MAX_RENEWALS = 20_000;
/** Clocks may differ by this much without being wrong, in ms. */
const MARGIN_MILLIS = 500;
/** If the last renewal in a running cluster is more than this many ms old, the user is told. */
const STALE_MILLIS = 120_000;

/**
 * The renewals of one Lease by one holder (the program that keeps renewing it), in order. Each span
 * has the earliest and the latest time of one renewal's revision, by that holder's clock.
 */
interface Witness {
  readonly holder: string;
  spans: TimeSpan[];
}

/**
 * Estimates when revisions were written, from the renewals of Kubernetes' Lease objects. etcd
 * stores no times, but options such as `--since 10m` need them (`sources/time/`).
 *
 * The holder of a Lease reads its clock, writes that time into the Lease, and waits for the answer
 * before it reads the clock again. So if revision 500 renews a Lease with the time 12:00:02, and
 * the next renewal has 12:00:04, revision 500 was written between these two times.
 */
export class LeaseClocks {
  readonly #decoding: DecodeOptions;
  /** For each tracked Lease in `kube-system`, the holder that renewed it last. */
  readonly #control = new Map<string, string>();
  /** The same for the other namespaces. */
  readonly #others = new Map<string, string>();
  readonly #witnesses = new Map<string, Witness>();

  constructor(decoding: DecodeOptions = {}) {
    this.#decoding = decoding;
  }

  /**
   * Takes the changes of all keys in the order of their revisions, and picks out the renewals.
   * @param value undefined for a deletion
   */
  see(key: Buffer, value: Buffer | undefined, revision: number): void {
    const name = key.toString('latin1');
    const namespace = LEASE_KEY.exec(name)?.[1];
    if (namespace === undefined) return;
    const tracked = namespace === 'kube-system' ? this.#control : this.#others;
    if (value === undefined) return void tracked.delete(name);
    if (!tracked.has(name) && tracked.size >= MAX_LEASES) return;
    const renewal = renewalOf(key, value, this.#decoding);
    if (renewal === undefined) return;
    const { holder, millis } = renewal;
    const id = `${name} ${holder}`;
    const witness = this.#witnesses.get(id) ?? { holder, spans: [] };
    const last = witness.spans.at(-1);
    const notBefore = millis - MARGIN_MILLIS;
    if (last?.notBefore === notBefore) return;
    // This renewal gives the upper bound for the holder's previous one.
    if (last !== undefined && tracked.get(name) === holder) {
      witness.spans[witness.spans.length - 1] = { ...last, notAfter: millis + 1 + MARGIN_MILLIS };
    }
    tracked.set(name, holder);
    if (witness.spans.length >= MAX_RENEWALS) witness.spans = thinned(witness.spans);
    witness.spans.push({ first: revision, last: revision, notBefore, notAfter: Infinity });
    // Inserting the witness anew keeps the map in the order of the last renewals.
    this.#witnesses.delete(id);
    this.#witnesses.set(id, witness);
    const [oldest = ''] = this.#witnesses.keys();
    if (this.#witnesses.size > MAX_HOLDERS) this.#witnesses.delete(oldest);
  }

  /**
   * Returns the times of the renewals, without the holders whose clocks contradict the others.
   * @param nowMillis this machine's time, if the cluster is running
   */
  evidence(nowMillis?: number): TimeEvidence {
    const all = [...this.#witnesses.values()];
    const trusted = agreeing(all, nowMillis);
    const wrong = new Set(all.filter((one) => !trusted.includes(one)).map(({ holder }) => holder));
    const notes = [...wrong].map(
      (holder) => `the clock of ${shownText(holder)} contradicts others, so its Lease is not used`,
    );
    const spans = trusted.flatMap((witness) => witness.spans);
    const latest = Math.max(0, ...trusted.map(latestOf));
    if (nowMillis !== undefined && latest > 0 && nowMillis - latest > STALE_MILLIS) {
      notes.push(
        `the last Lease was renewed ${durationText(nowMillis - latest)} ago: Kubernetes has stopped, or its clocks are behind this machine's`,
      );
    }
    // A renewal in the future shows that this machine's clock is behind the cluster's. The
    // cluster's present time is then estimated as the last renewal plus one interval between
    // renewals.
    const isBehind = nowMillis !== undefined && latest > nowMillis;
    const intervals = trusted
      .flatMap((witness) => witness.spans.slice(-2, -1))
      .map(({ notBefore, notAfter }) => notAfter - notBefore);
    const now = isBehind ? latest + Math.min(STALE_MILLIS, ...intervals) : nowMillis;
    return { name: "Kubernetes' Leases", spans, notes, nowMillis: now };
  }
}

/** Returns who has renewed a Lease and when; undefined for any other value. */
export function renewalOf(
  key: Buffer,
  value: Buffer,
  decoding: DecodeOptions = {},
): { readonly holder: string; readonly millis: number } | undefined {
  const { kind, object } = decodeValue(key, value, decoding) ?? {};
  const holder = textAt(object, 'spec', 'holderIdentity');
  const millis = Date.parse(textAt(object, 'spec', 'renewTime') ?? '');
  return kind === 'Lease' && holder && millis > 0 ? { holder, millis } : undefined;
}

function latestOf({ spans }: Witness): number {
  return spans.at(-1)?.notBefore ?? 0;
}

/**
 * Saves memory by dropping every second span of the older half. The remaining spans are still
 * correct, so old times only become less precise.
 */
function thinned(spans: readonly TimeSpan[]): TimeSpan[] {
  return spans.filter((_, index) => index % 2 === 0 || index > spans.length / 2);
}

/**
 * Repeatedly removes the witness that contradicts the most others, until the rest agree. If several
 * contradict equally many, the one whose clock is furthest from this machine's is removed. Without
 * this machine's time, as for a file, all of those are removed.
 */
function agreeing(all: readonly Witness[], nowMillis: number | undefined): Witness[] {
  const opponents = new Map(
    all.map((one) => [
      one,
      all.filter((other) => other !== one && (isAhead(one, other) || isAhead(other, one))),
    ]),
  );
  for (let left = [...all]; ;) {
    const counts = left.map(
      (one) => opponents.get(one)?.filter((other) => left.includes(other)).length ?? 0,
    );
    const most = Math.max(0, ...counts);
    if (most === 0) return left;
    const worst = left.filter((_, index) => counts[index] === most);
    const distance = (one: Witness) => Math.abs(latestOf(one) - (nowMillis ?? 0));
    worst.sort((a, b) => distance(b) - distance(a));
    const removed = nowMillis === undefined ? worst : worst.slice(0, 1);
    left = left.filter((one) => !removed.includes(one));
  }
}

/**
 * Whether the clock of `one` is provably ahead: it puts some revision at a later time than `other`
 * allows for the same or a later revision.
 */
function isAhead(one: Witness, other: Witness): boolean {
  let at = 0;
  for (const { first, notBefore } of one.spans) {
    while ((other.spans[at]?.last ?? Infinity) < first) at++;
    if (notBefore > (other.spans[at]?.notAfter ?? Infinity)) return true;
  }
  return false;
}
