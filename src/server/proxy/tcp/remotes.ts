import type { Random } from '../../../base/platform/random/random.js';
import type { DialTarget } from './dial.js';

/** Priority of an endpoint that does not come from an SRV record. */
const HIGHEST_PRIORITY = 0;
/**
 * Share of the connections that goes to endpoints without a weight, if other endpoints have a
 * weight.
 */
const UNWEIGHTED_SHARE = 0.01;

/** An endpoint of the gateway. The priority and the weight come from its SRV record. */
export interface Remote extends DialTarget {
  readonly priority?: number;
  readonly weight?: number;
}

/**
 * Tracks which endpoints of a gateway are active, and chooses one of the active endpoints with the
 * lowest priority number. The choice is by weight, or round-robin if none of these endpoints has a
 * weight.
 */
export class Remotes {
  readonly all: readonly Remote[];
  readonly #random: Random;
  readonly #inactive = new Set<Remote>();
  #turn = 0;

  constructor(all: readonly Remote[], random: Random) {
    this.all = all;
    this.#random = random;
  }

  get inactive(): readonly Remote[] {
    return [...this.#inactive];
  }

  /** Returns false if the endpoint was not active. */
  deactivate(remote: Remote): boolean {
    if (this.#inactive.has(remote)) return false;
    this.#inactive.add(remote);
    return true;
  }

  activate(remote: Remote): void {
    this.#inactive.delete(remote);
  }

  /** Returns the endpoint for the next connection; undefined if none is active. */
  pick(): Remote | undefined {
    const active = this.all.filter((remote) => !this.#inactive.has(remote));
    const best = Math.min(...active.map(priorityOf));
    const candidates = active.filter((remote) => priorityOf(remote) === best);
    const weighted = candidates.filter((remote) => weightOf(remote) > 0);
    const unweighted = candidates.filter((remote) => weightOf(remote) === 0);
    if (weighted.length === 0) return this.#next(unweighted);
    if (unweighted.length > 0 && this.#random.float() < UNWEIGHTED_SHARE) {
      return this.#next(unweighted);
    }
    let rest = this.#random.integer(weighted.reduce((sum, remote) => sum + weightOf(remote), 0));
    return weighted.find((remote) => {
      rest -= weightOf(remote);
      return rest < 0;
    });
  }

  #next(remotes: readonly Remote[]): Remote | undefined {
    return remotes[this.#turn++ % remotes.length];
  }
}

function priorityOf({ priority = HIGHEST_PRIORITY }: Remote): number {
  return priority;
}

function weightOf({ weight = 0 }: Remote): number {
  return weight;
}
