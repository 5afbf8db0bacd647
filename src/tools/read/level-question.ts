/**
 * The question behind `ls`. It calls `list-level.ts` again and again at one revision, so that a
 * level (the keys and directories directly below a prefix) with millions of entries is printed in
 * bounded memory. `read.ts` explains questions.
 */
import { keyBytes } from '../../base/bytes.js';
import { prefixRange } from '../sources/source.js';
import type { Moment } from '../sources/time/moment.js';
import {
  firstRevision,
  pastRevision,
  type TimeOptions,
  type WantedState,
} from '../sources/time/time-report.js';
import { type LevelEntry, type LevelOptions, listLevel } from './list-level.js';
import type { Question } from './read.js';
import { TimeDoubts } from './time-doubts.js';

/** Number of entries that are held in memory. */
const BATCH_ENTRIES = 10_000;

interface LevelQuestionOptions
  extends Pick<LevelOptions, 'prefix' | 'separator' | 'exact' | 'onProgress'>,
    Pick<TimeOptions, 'onNotice'> {
  readonly wanted: WantedState;
  /** Counts only the keys that were written after this time. */
  readonly since: Moment | undefined;
  /** Maximum number of entries. May be infinite. */
  readonly limit: number;
}

export interface LevelSummary {
  readonly entries: number;
  readonly keys: number;
  readonly revision: number;
  /** Whether the limit has left entries out. */
  readonly more: boolean;
}

/** Asks for the keys and directories directly below a prefix. */
export function levelQuestion(
  options: LevelQuestionOptions,
): Question<readonly LevelEntry[], LevelSummary> {
  const { prefix = '', wanted, since, onNotice } = options;
  const range = prefixRange(keyBytes(prefix));
  return {
    scope: range,
    async *answer([source], report) {
      const doubts = new TimeDoubts();
      const times = { onNotice, onEstimate: doubts.onEstimate };
      let revision = await pastRevision(source, wanted, times);
      const minModRevision = await firstRevision(source, since, times);
      const sum = { entries: 0, keys: 0 };
      let from: string | undefined;
      do {
        const limit = Math.min(options.limit - sum.entries, BATCH_ENTRIES);
        const level = await listLevel(source, {
          ...options,
          revision,
          minModRevision,
          onCounted: doubts.onListed,
          from,
          limit,
        });
        yield level.entries;
        ({ revision, next: from } = level);
        sum.entries += level.entries.length;
        for (const { keys } of level.entries) sum.keys += keys;
      } while (from !== undefined && sum.entries < options.limit);
      for (const each of await doubts.shortfalls(source, { range })) report(each);
      return { ...sum, revision, more: from !== undefined };
    },
  };
}
