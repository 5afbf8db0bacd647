import type { FollowParts } from './follow-parts.js';

/** Maximum number of samples that the copy has not reached. */
const MAX_SAMPLES = 1000;

interface Sample {
  /** When the source was asked, in monotonic ms. */
  readonly askedMillis: number;
  /** Undefined until the source has answered. */
  revision: number | undefined;
}

/** Measures how far this member's copy is behind the source. */
export class Lag {
  readonly #parts: FollowParts;
  #samples: Sample[] = [];
  #lastMillis = 0;

  constructor(parts: FollowParts) {
    this.#parts = parts;
    parts.member.following.onChange(() => this.#dropReached());
  }

  /** Revisions of the source that the copy lacks, as far as the source has told them. */
  get revisions(): number {
    const { member, source } = this.#parts;
    if (member.following.isPromoted) return 0;
    return Math.max(0, (source.lastPosition?.revision ?? 0) - member.following.state.revision);
  }

  /** How long the copy takes to reach what the source has. It grows while the source is silent. */
  get millis(): number {
    const { member, clock } = this.#parts;
    if (member.following.isPromoted) return 0;
    const now = clock.monotonicMillis();
    return Math.round(Math.max(this.#lastMillis, now - (this.#samples[0]?.askedMillis ?? now)));
  }

  /** Asks the source for its revision. */
  async sample(): Promise<void> {
    const { source, clock } = this.#parts;
    const last = this.#samples.at(-1);
    const isOpen = last !== undefined && last.revision === undefined;
    const sample = isOpen ? last : { askedMillis: clock.monotonicMillis(), revision: undefined };
    if (!isOpen && this.#samples.length < MAX_SAMPLES) this.#samples.push(sample);
    const { revision } = await source.position();
    // Earlier samples with higher revisions are from a history that the source no longer has.
    for (const each of this.#samples) each.revision = Math.min(each.revision ?? revision, revision);
    this.#dropReached();
  }

  #dropReached(): void {
    const { member, clock } = this.#parts;
    const { state, hasCopy } = member.following;
    if (!hasCopy || state.isOutdated) return;
    for (let first = this.#samples[0]; first?.revision !== undefined; first = this.#samples[0]) {
      if (first.revision > state.revision) return;
      this.#lastMillis = clock.monotonicMillis() - first.askedMillis;
      this.#samples.shift();
    }
  }
}
