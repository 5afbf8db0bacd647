/**
 * What the doctor says about keys that are rewritten all the time. A busy key alone is only a note,
 * because counters and rollouts have them. It is evidence if old revisions fill the database.
 */

import { humanizeBytes } from '../../../base/go-format.js';
import { clusterCommand } from '../advice.js';
import type { Facts } from '../facts.js';
import { answering } from '../member-state.js';
import { increase } from '../series/metrics.js';
import type { Rule, Step } from '../verdict.js';
import type { HotKey, WrittenPrefix } from '../write-facts.js';

/** Heartbeats and leader elections write a key less often than this. */
const LOOP_WRITES_PER_SECOND = 2;
/** Fewer writes may be a short burst. */
const LOOP_WRITES = 20;
/** The advised `history` shows this many of the latest revisions. */
const SHOWN_REVISIONS = 100;

/** Whether the cluster gets enough writes for a key to be rewritten in a loop. */
export function mayHaveLoop(facts: Facts): boolean {
  return answering(facts).some(
    ({ metrics }) =>
      metrics !== undefined &&
      increase(metrics, 'etcd_debugging_mvcc_current_revision') >
        LOOP_WRITES_PER_SECOND * metrics.seconds,
  );
}

function loopingKeys({ recentWrites }: Facts): readonly HotKey[] {
  return (recentWrites?.hotKeys ?? []).filter(
    ({ writes, perSecond }) => writes >= LOOP_WRITES && perSecond >= LOOP_WRITES_PER_SECOND,
  );
}

function isContested({ isFlapping, writers }: HotKey): boolean {
  return isFlapping && writers.length > 1;
}

/** Reports controllers that keep reverting each other's changes to one object. */
export const fightingWriters: Rule = (facts) =>
  loopingKeys(facts)
    .filter(isContested)
    .map((hot) => ({
      id: 'writers-fight',
      title: `${hot.writers.join(' and ')} keep reverting each other's changes to ${hot.key ?? 'a key'}`,
      evidence: [hotKeyText(facts, hot)],
      next: [
        { text: 'Configure them so that only one of them manages that field' },
        ...historySteps(facts, hot),
      ],
    }));

/** Returns the key that has most of the recently written bytes, if one has. */
export function dominantKey({ recentWrites }: Facts): HotKey | undefined {
  return recentWrites?.hotKeys.find(({ bytes }) => bytes > recentWrites.bytes / 2);
}

export function hotKeyNotes(facts: Facts): readonly string[] {
  return loopingKeys(facts)
    .filter((hot) => !isContested(hot))
    .map((hot) => hotKeyText(facts, hot));
}

export function hotKeyTexts(facts: Facts): readonly string[] {
  return (facts.recentWrites?.hotKeys ?? []).map((hot) => hotKeyText(facts, hot));
}

function hotKeyText({ recentWrites }: Facts, hot: HotKey): string {
  const { key = 'a key', writes, bytes, perSecond, writers, fields, isFlapping } = hot;
  const { revisions = 0, bytes: allBytes = 0 } = recentWrites ?? {};
  return [
    `${key} was written ${writes} times in the last ${revisions} revisions (${humanizeBytes(bytes)} of ${humanizeBytes(allBytes)})`,
    perSecond >= LOOP_WRITES_PER_SECOND
      ? `, now about ${Math.round(perSecond)} times a second`
      : '',
    writers.length > 0 ? `, by ${writers.join(' and ')}` : '',
    fields.length > 0
      ? `; what keeps changing${isFlapping ? ' back and forth' : ''}: ${fields.join(', ')}`
      : '',
  ].join('');
}

/** Returns the step that shows the latest changes; none if no command can name the keys. */
export function historySteps(facts: Facts, target: HotKey | WrittenPrefix): readonly Step[] {
  const { argument } = target;
  if (argument === undefined || argument.startsWith('-')) return [];
  const { revision = 0, revisions = 0 } = facts.recentWrites ?? {};
  const start = revision - Math.min(revisions, SHOWN_REVISIONS) + 1;
  const keys = 'puts' in target ? [argument, '--prefix'] : [argument];
  const command = clusterCommand(facts, ['history', ...keys, `--start-rev=${start}`]);
  return [{ text: 'See its latest changes', command, optional: true }];
}
