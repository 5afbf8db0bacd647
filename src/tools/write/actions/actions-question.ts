import { type KeyText, keyText } from '../../../base/bytes.js';
import { counted } from '../../../base/counted.js';
import { addTo } from '../../../base/maps.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import { revealedChange } from '../../read/change-facts.js';
import { type HistorySummary, historyQuestion } from '../../read/history-question.js';
import type { Question } from '../../read/read.js';
import { hasLog } from '../../sources/abilities.js';
import { findRestores } from '../../sources/restores.js';
import type { Chronology } from '../../sources/time/chronology.js';
import { type Action, type ActionChange, firstRevisionOf, Writers } from './action.js';
import { ActionGrouper } from './action-grouper.js';
import { type Standing, standingOf } from './taken-back.js';
import { type ActionSearch, wholeActions } from './whole-actions.js';

/*
 * Answers `history` with actions in place of single changes. It groups the changes of the selected
 * keys, completes each action with its changes of other keys, and finds out whether it has been
 * taken back since.
 */

/**
 * Only this many actions, the latest ones, are compared with the present. So are as many with
 * leases, however old they are, because `revert` refuses most of those.
 */
const MAX_COMPARED_ACTIONS = 200;

type ActionsOptions = Parameters<typeof historyQuestion>[0] & {
  readonly decoding: DecodeOptions;
  /** Lists only this many actions, the latest ones; 0 lists all. */
  readonly limit: number;
  /** Whether the revisions before these actions may be left unread, and so uncounted. */
  readonly maySkipEarlier?: boolean | undefined;
};

export interface ListedAction extends Standing, Pick<HistorySummary, 'restores' | 'timelineFlags'> {
  readonly action: Action;
  /** False if the values from before the action are compacted. */
  readonly canBeTakenBack: boolean;
}

export interface ActionsSummary extends HistorySummary {
  /** The number of routine changes of each sort, such as status updates. */
  readonly folded: ReadonlyMap<string, number>;
}

/**
 * Asks which actions have changed some keys. Each is listed whole, also with its parts in other
 * keys.
 */
export function actionsQuestion(options: ActionsOptions): Question<ListedAction, ActionsSummary> {
  const { decoding, limit, maySkipEarlier } = options;
  const enoughTest: ActionsOptions['enoughTest'] = (source) => {
    let grouper: ActionGrouper | undefined;
    return async ({ changes, chronology }) => {
      grouper ??= new ActionGrouper({ source, decoding, chronology });
      await grouper.see(changes.map(revealedChange));
      // The first action may have begun before these changes.
      return grouper.actions.length > limit;
    };
  };
  const history = historyQuestion({ ...options, ...(maySkipEarlier && { enoughTest }) });
  return {
    scope: history.scope,
    async *answer(sources, report) {
      const [source] = sources;
      const batches = history.answer(sources, report);
      let next = await batches.next();
      const chronology: Chronology | undefined = next.done ? undefined : next.value.chronology;
      const grouper = new ActionGrouper({ source, decoding, chronology });
      let knowsRestores = false;
      for (; !next.done; next = await batches.next()) {
        const [first] = next.value.changes;
        if (first !== undefined && !knowsRestores) {
          await findRestores(source, first.keyValue.modRevision);
          knowsRestores = true;
        }
        await grouper.see(next.value.changes.map(revealedChange));
      }
      const parts = grouper.actions.slice(-limit);
      const actions = (await completed(parts, { source, decoding, chronology })).slice(-limit);
      const { compacted } = await source.revisions();
      const leased = actions.filter(({ writer }) => writer === Writers.leaseHolder);
      const compared = new Set(
        [actions, leased].flatMap((all) => all.slice(-MAX_COMPARED_ACTIONS)),
      );
      const lastChanges = new Map(
        actions.flatMap(({ changes }) =>
          [...changes].map(([key, { last }]) => [key, last] as const),
        ),
      );
      for (const action of actions) {
        yield {
          action,
          restores: next.value.restores,
          timelineFlags: next.value.timelineFlags,
          ...(compared.has(action) &&
            (await standingOf(action.changes.values(), { source, decoding, lastChanges }))),
          canBeTakenBack: firstRevisionOf(action) > compacted,
        };
      }
      const { folded, droppedCount } = grouper;
      if (droppedCount > 0) {
        const text = `${counted(droppedCount, 'earlier action is', 'earlier actions are')} not listed`;
        if (limit === 0 || actions.length < limit)
          report({ kind: 'left-out', text, hint: '--until shows them' });
      }
      return { ...next.value, folded };
    },
  };
}

/**
 * The changes of the selected keys show only parts of actions. This replaces each part by the whole
 * action, with its changes of other keys. A part stays if the whole action cannot be read.
 */
async function completed(
  parts: readonly Action[],
  search: Omit<ActionSearch, 'revisions' | 'isWanted'>,
): Promise<Action[]> {
  // What only a log has is not searched for further parts, see `wholeActions`.
  const stored = hasLog(search.source) ? await search.source.database?.revisions() : undefined;
  const changes = changesOf(
    parts.filter((part) => firstRevisionOf(part) > (stored?.compacted ?? 0)),
  );
  const found = await wholeActions({
    ...search,
    revisions: changes.flatMap(({ first, last }) => [first, last]),
    isWanted: sharesChangeWith(changes),
  });
  const whole = found?.actions ?? [];
  const isReplaced = sharesChangeWith(changesOf(whole));
  const all = [...parts.filter((part) => !isReplaced(part)), ...whole];
  return all.sort((a, b) => firstRevisionOf(a) - firstRevisionOf(b));
}

function changesOf(actions: readonly Action[]): ActionChange[] {
  return actions.flatMap(({ changes }) => [...changes.values()]);
}

/**
 * Returns a test of whether an action has one of these changes: the same key at the same revision.
 */
function sharesChangeWith(changes: readonly ActionChange[]): (action: Action) => boolean {
  const ends = new Map<KeyText, number[]>();
  for (const { key, first, last } of changes) {
    for (const revision of [first, last]) addTo(ends, keyText(key), revision);
  }
  const known = new Map([...ends].map(([key, revisions]) => [key, new Set(revisions)]));
  return (action) =>
    [...action.changes].some(([key, { first, last }]) =>
      [first, last].some((revision) => known.get(key)?.has(revision)),
    );
}
