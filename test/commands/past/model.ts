interface ModelKey {
  readonly value: string;
  readonly revision: number;
}

export type State = ReadonlyMap<string, ModelKey>;
/** The first and the last state that a source has. */
export type Reach = readonly [first: number, last: number];

export interface ModelChange {
  readonly key: string;
  readonly revision: number;
  readonly before: string | undefined;
  readonly after: string | undefined;
  readonly gap: { readonly from: number; readonly to: number } | undefined;
}

/** What can be known of a history, given the states at each revision and what some sources have. */
export class Knowledge {
  readonly states: readonly State[];
  /** The revisions whose keys are known, in order. */
  readonly known: readonly number[];
  readonly first: number;
  readonly last: number;
  readonly gaps: { from: number; to: number }[] = [];
  readonly changes: ModelChange[] = [];

  constructor(states: readonly State[], reaches: readonly Reach[]) {
    const has = (from: number, to: number) =>
      reaches.some(([first, last]) => first <= from && to <= last);
    this.states = states;
    this.known = [...states.keys()].filter((revision) => has(revision, revision));
    this.first = this.known[0] ?? 0;
    this.last = this.known.at(-1) ?? 0;
    for (const [at, to] of this.known.slice(1).entries()) {
      const start = this.known[at] ?? 0;
      const gap = has(start, to) ? undefined : { from: start + 1, to };
      if (gap) this.gaps.push(gap);
      this.changes.push(...this.differences(start, to).map((change) => ({ ...change, gap })));
    }
  }

  differences(from: number, to: number): Omit<ModelChange, 'gap'>[] {
    const [early, late] = [this.states[from], this.states[to]];
    return [...new Set([...(early?.keys() ?? []), ...(late?.keys() ?? [])])]
      .sort()
      .flatMap((key) => {
        const [before, after] = [early?.get(key), late?.get(key)];
        const revision = after?.revision ?? to;
        return before === after
          ? []
          : { key, revision, before: before?.value, after: after?.value };
      });
  }

  values(revision: number): Record<string, string> {
    return Object.fromEntries(
      [...(this.states[revision] ?? [])].map(([key, { value }]) => [key, value]),
    );
  }
}
