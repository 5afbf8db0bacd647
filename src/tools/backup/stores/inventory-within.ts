import { lengthText } from '../../../base/period.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { pause } from '../../../base/platform/time/pause.js';
import { openStore } from '../../stores/open-store.js';
import { type Inventory, readInventory } from '../inventory.js';

/**
 * Reads the inventory of a store for a command that can do without it, and must not be held up.
 * @throws Error when the time is up; StoreError
 */
export async function inventoryWithin(location: string, limitMillis: number): Promise<Inventory> {
  const done = new AbortController();
  const timeUp = async (): Promise<never> => {
    await pause(limitMillis, { clock: nodeClock, signal: done.signal });
    throw new Error(`no answer from the store within ${lengthText(limitMillis)}`);
  };
  const reading = openStore(location).then((store) => readInventory(store));
  return Promise.race([reading, timeUp()]).finally(() => done.abort());
}
