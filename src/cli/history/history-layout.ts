import type { WantedState } from '../../tools/sources/time/time-report.js';
import type { HistoryArguments, HistoryInput } from './history-arguments.js';

/** How changes are listed: grouped into actions, one by one with their times, or without times. */
type HistoryLayout = 'actions' | 'timed changes' | 'changes';

/**
 * Chooses the layout of `history`. An action is a group of changes with one cause, such as a
 * `helm upgrade`. Scripts get actions only with `--actions`.
 * @param end the state at which the history ends, which `--time` may have chosen
 * @param isForPerson whether the output is text on a terminal
 */
export function historyLayout(
  input: HistoryInput,
  asked: HistoryArguments,
  end: WantedState,
  isForPerson: boolean,
): HistoryLayout {
  if (input.flags.actions) return 'actions';
  if (isForPerson && !hasLayoutFlag(input) && !followsOneValue(asked)) return 'actions';
  return asked.asksForTimes || end.moment !== undefined ? 'timed changes' : 'changes';
}

/** Whether the user has said how to show the changes, if only by `--actions=false`. */
function hasLayoutFlag({ flags, given }: HistoryInput): boolean {
  const isNamed = ['actions', 'fields', 'show-managed-fields'].some((name) => given.has(name));
  return isNamed || flags.summary || flags.all;
}

/** For one key or object, it is more useful to show how each change has altered its value. */
function followsOneValue({ range, selection, asksForTimes }: HistoryArguments): boolean {
  const isOneKey = range.rangeEnd.length === 0;
  return isOneKey || (selection?.names.length === 1 && !asksForTimes);
}
