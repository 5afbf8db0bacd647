import { backupOf } from '../../stores/file-names.js';
import type { BackupStore, StoredFile } from '../../stores/store.js';
import { type Inventory, readInventory } from '../inventory.js';
import type { Decision } from './retention.js';

type Judge = (inventory: Inventory) => readonly Decision[];

/**
 * Checks each decision of a pruning right before it is carried out. A backup goes because others
 * exist, and a pruning may take minutes. Meanwhile a check may find those others damaged, somebody
 * may remove them, or a backup follower may add changes to the one that was to go.
 */
export class StandingDecisions {
  /** The decisions for the store as it was at first. */
  readonly planned: readonly Decision[];
  readonly #store: BackupStore;
  readonly #judge: Judge;
  #inventory: Inventory;
  #current: ReadonlyMap<string, Decision>;

  constructor(store: BackupStore, inventory: Inventory, judge: Judge) {
    this.#store = store;
    this.#inventory = inventory;
    this.#judge = judge;
    this.planned = judge(inventory);
    this.#current = byName(this.planned);
  }

  /** The store as it was last judged. */
  get inventory(): Inventory {
    return this.#inventory;
  }

  /**
   * Returns a planned decision, or the one that the store's present state gives if that keeps more.
   * @throws StoreError
   */
  async confirm(planned: Decision): Promise<Decision> {
    const { name, action } = planned;
    if (action === 'keep') return planned;
    const listed = await this.#store.list();
    if (this.#basisOf(name, listed) !== this.#basisOf(name, this.#inventory.files)) {
      this.#inventory = await readInventory(this.#store, { index: 'ignore' });
      this.#current = byName(this.#judge(this.#inventory));
    }
    // A backup without a decision is being removed by another program.
    const current = this.#current.get(name) ?? planned;
    return current.action === 'remove' ? planned : current;
  }

  /**
   * Describes the files of one backup, and the snapshots and manifests of those that stay. The others
   * change all the time, and to read all manifests for each removal would take too long.
   */
  #basisOf(backup: string, files: readonly StoredFile[]): string {
    const counts = ({ name }: StoredFile): boolean => {
      const owner = backupOf(name);
      const stays = owner !== undefined && this.#current.get(owner)?.action !== 'remove';
      return stays || name.startsWith(`${backup}.`);
    };
    return JSON.stringify(files.filter(counts));
  }
}

function byName(decisions: readonly Decision[]): ReadonlyMap<string, Decision> {
  return new Map(decisions.map((decision) => [decision.name, decision]));
}
