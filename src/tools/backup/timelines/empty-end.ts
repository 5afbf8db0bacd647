import { etcdkitLine } from '../../../base/command-variables.js';
import { counted } from '../../../base/counted.js';
import { isoText } from '../../../base/period.js';
import type { RestoreWords } from '../../../base/recovery-target.js';
import { shellWord } from '../../../base/shell-word.js';
import type { Manifest } from '../manifest.js';
import { type Chain, furthestOf, lastMillis } from '../segments/chain.js';
import type { StoreTimeline } from '../timelines.js';
import type { Ancestry } from './ancestry.js';
import { findEmptied } from './emptied.js';
import { findReset, type Reset } from './reset.js';

/*
 * The one rule for a store whose newest state lacks the data: the cluster has come back empty, or
 * all its keys were deleted. Such backups are valid, but nobody who asks for "the latest state"
 * wants them. So every reader fails until the user names a state, or accepts the loss.
 */

export interface EmptyEnd {
  /** Says what has happened, in one sentence. */
  readonly problem: string;
  /** The numbers of the timeline that is empty, and of the one that has the data. */
  readonly timeline: number;
  readonly dataTimeline: number;
  /** The state with the data, and the empty one. */
  readonly choices: readonly { readonly state: string; readonly flag: string }[];
  /** What `--accept-reset` writes into manifests, by backup. It reaches only the latest timeline. */
  readonly acceptance: ReadonlyMap<string, Partial<Manifest>>;
}

/** @param named the timeline that the user has chosen, and so accepts even if it began empty */
export async function findEmptyEnd(
  ancestry: Ancestry,
  named?: StoreTimeline,
): Promise<EmptyEnd | undefined> {
  const reset = named ? undefined : await findReset(ancestry);
  if (reset !== undefined) return endOfReset(reset);
  const latest = ancestry.timelines.at(-1);
  const timeline = named ?? latest;
  const emptied = timeline && (await findEmptied(timeline, ancestry.reading));
  if (timeline === undefined || emptied === undefined) return undefined;
  const { newest, before, revision } = emptied;
  const end = newest.end.revision;
  // The acceptance must last as long as any backup with keys. Retention keeps the last of those.
  const lastWithKeys = timeline.chains.findLast(({ manifest }) => manifest.keys > 0) ?? before;
  const marked = timeline === latest ? [before, lastWithKeys] : [];
  return {
    problem: `all keys were deleted after revision ${revision}, so the latest state is empty`,
    timeline: timeline.number,
    dataTimeline: timeline.number,
    choices: [
      { state: `the earlier data (revision ${revision})`, flag: `--rev=${revision}` },
      { state: `the latest state (${lastStateText(newest)})`, flag: `--rev=${end}` },
    ],
    acceptance: new Map(marked.map(({ manifest }) => [manifest.name, { accepted_empty: end }])),
  };
}

function endOfReset({ emptied, before, problem }: Reset): EmptyEnd {
  const { name, startedAt, keys } = (emptied.chains[0] as Chain).manifest;
  const what =
    problem === undefined
      ? 'the cluster has come back empty'
      : `the cluster may have come back empty (${problem})`;
  const choice = (state: string, { number, chains }: StoreTimeline) => ({
    state: `${state} (${lastStateText(furthestOf(chains) as Chain)})`,
    flag: `--timeline=${number}`,
  });
  return {
    problem: `${what}: timeline ${emptied.number} began at ${startedAt} with ${counted(keys, 'key')}, and the earlier data is on timeline ${before.number}`,
    timeline: emptied.number,
    dataTimeline: before.number,
    choices: [choice('the earlier data', before), choice('the latest state', emptied)],
    acceptance: new Map([[name, { begun_by: 'accepted-reset' }]]),
  };
}

function lastStateText(chain: Chain): string {
  return `revision ${chain.end.revision}, ${isoText(lastMillis(chain))}`;
}

/**
 * Says how to get either state, and how to accept the empty one.
 * @param words those of a restore. Other readers are told the flags to add
 */
export function emptyEndAdvice(
  { choices, acceptance }: EmptyEnd,
  location: string,
  words: RestoreWords | undefined,
): string {
  const line = (some: readonly string[]): string => some.map(shellWord).join(' ');
  const verify = etcdkitLine(['backup', 'verify', location, ...(words?.keyFlags ?? [])]);
  const lines = choices.map(({ state, flag }) =>
    words ? `to restore ${state}:\n  ${line(words.command)} ${flag}` : `${flag} reads ${state}`,
  );
  if (acceptance.size > 0)
    lines.push(`if the cluster was emptied on purpose:\n  ${verify} --accept-reset`);
  return lines.join('\n');
}
