import { keyBytes, keyText } from '../../base/bytes.js';
import { ALL_KEYS, prefixRange } from '../../tools/sources/source.js';
import { isExact } from '../../tools/sources/time/chronology.js';
import {
  type Action,
  firstRevisionOf,
  shownChanges,
  titleOf,
} from '../../tools/write/actions/action.js';
import { standingOf } from '../../tools/write/actions/taken-back.js';
import { wholeActions } from '../../tools/write/actions/whole-actions.js';
import { actionFacts, briefFields, nameText } from '../read/action-lines.js';
import { fieldsText } from '../read/fields-text.js';
import type { Changes } from './changes.js';
import type { ActionList, ShownAction } from './page/api.js';
import type { Query } from './page/query.js';
import type { ShownSource } from './shown-source.js';
import { noTakeBack, type TakeBackCommands } from './take-back.js';

/** The page shows this many actions, and this many changes of each. */
const SHOWN = { actions: 10, changes: 8 };

/**
 * Answers the page's request for the actions that it shows beside its list of changes. An action is
 * a group of changes that one command has made, such as a `kubectl apply`. The answer has the
 * actions of which at least one change is in the part of the list that is being shown, newest
 * first.
 */
export async function listActions(
  source: ShownSource,
  changes: Changes,
  takeBack: TakeBackCommands,
  query: Query,
  signal: AbortSignal,
): Promise<ActionList> {
  const list = await changes.list({ ...query, routine: undefined }, signal);
  const { keys, decoding, chronology, prefix } = source;
  const isListed = ({ changes: all }: Action): boolean =>
    list.changes.some(({ key, revision }) => {
      const change = all.get(key);
      return change !== undefined && change.first <= revision && revision <= change.last;
    });
  const found = await wholeActions({
    source: keys,
    decoding,
    chronology,
    // A page that is limited to a prefix shows nothing of other keys.
    range: prefix === '' ? ALL_KEYS : prefixRange(keyBytes(prefix)),
    revisions: list.changes.map(({ revision }) => revision),
    isWanted: isListed,
    memory: source.index.searched,
  });
  const actions: ShownAction[] = [];
  for (const action of found?.actions.slice(-SHOWN.actions).reverse() ?? []) {
    signal.throwIfAborted();
    const shown = shownChanges(action);
    const { isTakenBack = false, obstacle } = await standingOf(action.changes.values(), {
      source: keys,
      decoding,
    });
    actions.push({
      title: titleOf(action),
      user: action.user,
      revision: firstRevisionOf(action),
      time: { ...action.time, isExact: isExact(action.time) },
      changes: shown.slice(0, SHOWN.changes).map((change) => ({
        key: keyText(change.key),
        revision: change.first,
        effect: change.effect === 'deleting' ? 'deleted' : change.effect,
        name: nameText(change.key, change.object, query.namespace || undefined),
        fields: [fieldsText(briefFields(change, change.object)), ...actionFacts(change)]
          .filter(Boolean)
          .join(', '),
      })),
      moreChanges: Math.max(0, shown.length - SHOWN.changes),
      isTakenBack,
      takeBack: obstacle ? noTakeBack(obstacle) : takeBack.ofAction(action),
    });
  }
  return { actions, hasMore: (found?.actions.length ?? 0) > SHOWN.actions };
}
