import { USUAL_LIMITS } from '../../../client/packer.js';
import { SERVICES, type StoredObject } from './stored-object.js';
import type { Family, Step } from './write-order.js';

const MAX_CONCURRENT_TRANSACTIONS = 16;

/**
 * Objects that are written at one revision. No two are of the same resource: a watch of Kubernetes
 * that breaks between them resumes after that revision, and never learns of the second.
 */
export type Transaction = readonly StoredObject[];

type Predecessors = ReadonlyMap<StoredObject, readonly StoredObject[]>;

/** Yields the transactions of a step, in groups that may be sent at the same time. */
export function* transactionsOf(step: Step, predecessors: Predecessors): Generator<Transaction[]> {
  let group: Transaction[] = [];
  for (const family of step) {
    for (const transaction of split(family, predecessors)) {
      if (group.length > 0 && !mayJoin(group, transaction, predecessors)) {
        yield group;
        group = [];
      }
      group.push(transaction);
    }
  }
  if (group.length > 0) yield group;
}

/** The owner shares its transaction with the first dependent of each resource. */
function split(family: Family, predecessors: Predecessors): Transaction[] {
  const together: StoredObject[] = [];
  const alone = new Set<StoredObject>();
  let bytes = 0;
  for (const object of family) {
    const size = object.keyValue.value.length;
    const fits =
      bytes + size <= USUAL_LIMITS.bytes &&
      !together.some(({ directory }) => directory === object.directory) &&
      !predecessors.get(object)?.some((predecessor) => alone.has(predecessor));
    if (fits || together.length === 0) {
      together.push(object);
      bytes += size;
    } else {
      alone.add(object);
    }
  }
  return together.length === 0 ? [] : [together, ...[...alone].map((object) => [object])];
}

function mayJoin(
  group: readonly Transaction[],
  transaction: Transaction,
  predecessors: Predecessors,
): boolean {
  const sent = group.flat();
  return (
    group.length < MAX_CONCURRENT_TRANSACTIONS &&
    sent[0]?.directory === transaction[0]?.directory &&
    // Services compete for the bitmaps.
    !transaction.some(({ directory }) => directory === SERVICES) &&
    !transaction.some((object) => predecessors.get(object)?.some((one) => sent.includes(one)))
  );
}
