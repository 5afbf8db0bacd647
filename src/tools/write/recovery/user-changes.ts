import { matchesContent } from '../../decoding/content-match.js';
import { routineOfKey } from '../../decoding/routine-changes.js';
import { Autoscalers } from '../../read/autoscalers.js';
import { decodedSides, describeChange } from '../../read/describe-change.js';
import { type KeyChange, keyHistory } from '../../sources/key-history.js';
import { selectChanges, selectKeys } from '../../sources/selected-objects.js';
import type { RevisionSpan, SourceChange, SourceRange } from '../../sources/source.js';
import type { ChosenChanges } from '../touched-keys.js';

export type ChangeSearch = Pick<
  ChosenChanges,
  'source' | 'range' | 'selection' | 'onlyDeletions' | 'decoding'
>;

/** Reads the changes of the selected keys or objects, and tells those of users from routine ones. */
export class UserChanges {
  readonly search: ChangeSearch;
  /** The keys that are read. */
  readonly range: SourceRange;
  readonly #isSelected: (key: Buffer) => boolean;
  readonly #autoscalers: Autoscalers;

  private constructor(
    search: ChangeSearch,
    range: SourceRange,
    isSelected: (key: Buffer) => boolean,
  ) {
    this.search = search;
    this.range = range;
    this.#isSelected = (key) => routineOfKey(key) === undefined && isSelected(key);
    this.#autoscalers = new Autoscalers(search.source, search.decoding);
  }

  /** @param states the revisions that define the custom kinds. Default: the current one */
  static async of(search: ChangeSearch, states?: readonly number[]): Promise<UserChanges> {
    const { source, selection, decoding } = search;
    if (selection === undefined) return new UserChanges(search, search.range, () => true);
    const { selector } = states
      ? await selectChanges(source, states, selection, decoding)
      : await selectKeys([{ source }], selection, decoding);
    return new UserChanges(search, selector.range, (key) => selector.matches(key));
  }

  /** Yields the selected changes, with routine ones such as heartbeats and statuses among them. */
  async *read(span: RevisionSpan, onlyDeletions = false): AsyncGenerator<KeyChange[]> {
    const { source } = this.search;
    const request = { range: this.range, ...span, needsPrevious: true };
    const isWanted = ({ isDelete, keyValue }: SourceChange): boolean =>
      (isDelete || !onlyDeletions) && this.#isSelected(keyValue.key);
    const revisions = await source.revisions();
    yield* keyHistory(source, { ...request, keyFilter: this.#isSelected }, revisions, isWanted);
  }

  async isByUser(change: KeyChange): Promise<boolean> {
    const { selection, decoding } = this.search;
    const versions = [change.previous, change.isDelete ? undefined : change.keyValue];
    if (selection && !versions.some((each) => matchesContent(selection, each, decoding)))
      return false;
    const sides = decodedSides(change, decoding);
    // Of plain keys, only an update can be routine.
    if (!sides.before && !sides.after && versions.includes(undefined)) return true;
    if (describeChange(change, this.search, sides).routine) return false;
    return !(await this.#autoscalers.haveMade(change, sides.before?.object, sides.after?.object));
  }
}
