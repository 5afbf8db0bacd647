/** Remembers the latest restarts, elections and member changes, which may explain an error. */

import { MINUTE } from '../../../../base/period.js';
import type { Milestone } from '../../log-facts.js';
import { detached, type LogRecord } from '../../server-log/record.js';

const MAX_MILESTONES = 4;
/** What happened longer before an error is not shown with it. */
const MAX_LEAD_MILLIS = 5 * MINUTE;

const MILESTONE =
  /^(?:\S+: )?(?:(?<start>starting an etcd server|etcd Version: )|\w+ (?:elected leader|changed leader from \w+ to) (?<elected>\w{1,16})|\w+ lost leader (?<lost>\w{1,16})|(?<change>added|removed|promoted?|updated) member(?: (?<id>[0-9a-f]{2,16})\b|$))/;
const CHANGED_ID = /(?:peer|promoted-member)-id": ?"([0-9a-f]{2,16})"/;

export class Milestones {
  readonly #latest: Milestone[] = [];

  /** @param hasServed before it serves, a member replays the member changes of the past */
  add({ message, text, time }: LogRecord, hasServed: boolean): void {
    const { start, elected, lost, change, id } = MILESTONE.exec(message)?.groups ?? {};
    if (start) this.#push('start', 'it started', time);
    if (elected) this.#push('election', `${elected} became leader`, time);
    if (lost) this.#push('election', `it lost the leader ${lost}`, time);
    if (change && hasServed) {
      const member = id ?? CHANGED_ID.exec(text)?.[1] ?? 'a member';
      const verb = change === 'promote' ? 'promoted' : change;
      this.#push(change === 'added' ? 'addition' : 'change', `${member} was ${verb}`, time);
    }
  }

  before(time: number | undefined): readonly Milestone[] {
    return this.#latest.filter((each) => (time ?? 0) - (each.time ?? 0) <= MAX_LEAD_MILLIS);
  }

  #push(kind: Milestone['kind'], text: string, time: number | undefined): void {
    if (this.#latest.push({ kind, text: detached(text), time }) > MAX_MILESTONES)
      this.#latest.shift();
  }
}
