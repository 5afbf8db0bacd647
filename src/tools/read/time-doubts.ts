/**
 * etcd stores no times, so the revision of a time is often known only within bounds. That matters
 * only if one of the keys that were asked for has changed between those bounds.
 */
import type { Shortfall } from '../../base/shortfall.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import type { Selection } from '../decoding/object-selector.js';
import { lossesIn } from '../sources/gaps.js';
import { selectKeys } from '../sources/selected-objects.js';
import type { KeySource, SourceRange } from '../sources/source.js';
import type { RevisionChoice } from '../sources/time/choose-revision.js';
import { timeText } from '../sources/time/moment.js';

/** The keys that an answer is about. */
interface AskedKeys {
  readonly range: SourceRange;
  readonly selection?: Selection | undefined;
  readonly decoding?: DecodeOptions | undefined;
}

interface Estimate {
  readonly choice: RevisionChoice;
  /** The end of a period; undefined for the time of a state. */
  readonly flag: string | undefined;
  /** Whether the answer has a key that was last written between the bounds. */
  isListed: boolean;
}

/** Collects the estimated times of one answer from one source. */
export class TimeDoubts {
  readonly #estimates: Estimate[] = [];

  /** Pass it as `TimeOptions.onEstimate`. */
  readonly onEstimate = (choice: RevisionChoice, flag?: string): void => {
    this.#estimates.push({ choice, flag, isListed: false });
  };

  /** Call it for each key that a period has let into the answer. */
  readonly onListed = ({ modRevision }: { readonly modRevision: number }): void => {
    for (const each of this.#estimates)
      each.isListed ||= each.choice.low < modRevision && modRevision <= each.choice.high;
  };

  /** Returns a shortfall for each estimate that can change the answer. */
  async shortfalls(source: KeySource, keys: AskedKeys): Promise<Shortfall[]> {
    const found: Shortfall[] = [];
    for (const { choice, flag, isListed } of this.#estimates) {
      const { millis, low, estimate } = choice;
      const time = timeText(millis);
      if (flag === undefined && (await mayHaveChanged(source, choice, keys))) {
        const text = `these keys changed around ${time}, and are read at revision ${low}: ${estimate}`;
        const hint = `"etcdkit history --fields" lists the changes; name a revision, such as ${low}, instead of the time`;
        found.push({ kind: 'unconfirmed', text, hint });
      } else if (flag !== undefined && isListed) {
        const text = `${flag} ${time} includes keys that may have been written outside the period: ${estimate}`;
        found.push({ kind: 'unconfirmed', text });
      }
    }
    return found;
  }
}

async function mayHaveChanged(
  source: KeySource,
  { low, high }: RevisionChoice,
  { range, selection, decoding = {} }: AskedKeys,
): Promise<boolean> {
  if (lossesIn(await source.revisions(), low + 1, high).length > 0) return true;
  const states = [low, high].map((revision) => ({ source, revision }));
  const selected = selection && (await selectKeys(states, selection, decoding));
  for await (const changes of source.changes({ range, from: low + 1, to: high })) {
    if (changes.some(({ keyValue }) => selected?.selector.matches(keyValue.key) ?? true))
      return true;
  }
  return false;
}
