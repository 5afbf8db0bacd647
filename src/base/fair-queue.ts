import { MinHeap } from './min-heap.js';

/** Items that were taken are removed from the array of a flow in batches of at least this size. */
const TAKEN_TO_DROP = 64;

/** The waiting items of one owner. */
interface Flow<Item> {
  items: (Item | undefined)[];
  head: number;
  /** The virtual time at which the owner's next item is due. */
  due: number;
  isInHeap: boolean;
}

/**
 * A queue in which owners take turns by cost (start-time fair queueing). The items of an owner keep
 * their order. The next item belongs to the owner that has been charged least, so an owner that
 * asks for little is served before those that ask for much. An idle owner saves up no credit.
 */
export class FairQueue<Item> {
  readonly #flows = new WeakMap<object, Flow<Item>>();
  readonly #heap = new MinHeap<Flow<Item>>();
  /** The virtual time: when the item that was taken last was due. */
  #now = 0;
  #size = 0;
  /** The flow of the item that was taken last. */
  #served: Flow<Item> | undefined;

  get size(): number {
    return this.#size;
  }

  /** Whether items of `owner` are waiting. */
  has(owner: object): boolean {
    const flow = this.#flows.get(owner);
    return flow !== undefined && flow.head < flow.items.length;
  }

  push(owner: object, item: Item): void {
    let flow = this.#flows.get(owner);
    if (flow === undefined) {
      flow = { items: [], head: 0, due: 0, isInHeap: false };
      this.#flows.set(owner, flow);
    }
    flow.items.push(item);
    this.#size++;
    if (flow !== this.#served) this.#schedule(flow);
  }

  /** Removes the next item. Report its cost with {@link charge} before taking another one. */
  shift(): Item | undefined {
    if (this.#served !== undefined) this.#schedule(this.#served);
    const flow = this.#heap.pop();
    this.#served = flow;
    if (flow === undefined) return undefined;
    flow.isInHeap = false;
    this.#now = flow.due;
    this.#size--;
    const item = flow.items[flow.head];
    flow.items[flow.head++] = undefined;
    const { head, items } = flow;
    if (head === items.length || (head >= TAKEN_TO_DROP && 2 * head >= items.length)) {
      flow.items = items.slice(head);
      flow.head = 0;
    }
    return item;
  }

  /** Charges the owner of the item that was taken last. */
  charge(cost: number): void {
    if (this.#served !== undefined) this.#served.due += cost;
  }

  #schedule(flow: Flow<Item>): void {
    if (flow.isInHeap || flow.head === flow.items.length) return;
    flow.isInHeap = true;
    flow.due = Math.max(flow.due, this.#now);
    this.#heap.push(flow, flow.due);
  }
}
