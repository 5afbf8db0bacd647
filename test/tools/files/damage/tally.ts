/**
 * The result of an operation on a damaged file:
 * - `same`: the same result as for the undamaged file, because the damaged bytes are not used
 * - `earlier`: the result for an earlier state of the file, as in etcd (the other meta page of a
 *   bbolt file, a log before its torn record, an older `.snap` file)
 * - `content`: a result with a changed value, because the file format has no checksum for values
 * - any other value: the kind of error that occurred
 *
 * The kind ends with `after a repair` if the operation also repaired the files.
 */
export type AnswerKind = string;

/** Counts results by operation and kind. */
export class Tally {
  readonly #counts = new Map<string, Map<AnswerKind, number>>();
  readonly title: string;
  files = 0;

  constructor(title: string) {
    this.title = title;
  }

  count(operation: string, kind: AnswerKind): void {
    const counts = this.#counts.get(operation) ?? new Map<AnswerKind, number>();
    counts.set(kind, (counts.get(kind) ?? 0) + 1);
    this.#counts.set(operation, counts);
  }

  of(operation: string, kind: AnswerKind): number {
    return this.#counts.get(operation)?.get(kind) ?? 0;
  }

  toString(): string {
    const lines = [...this.#counts].map(([operation, counts]) => {
      const kinds = [...counts].sort(([, a], [, b]) => b - a);
      return `  ${operation}: ${kinds.map(([kind, count]) => `${count} ${kind}`).join(', ')}`;
    });
    return [`${this.title}: ${this.files} damaged files`, ...lines].join('\n');
  }
}
