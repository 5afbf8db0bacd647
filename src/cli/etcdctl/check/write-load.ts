/** Generates the load of `check perf` and `check datascale`. */

import type { Random } from '../../../base/platform/random/random.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import type { CallOptions } from '../../../client/caller.js';
import type { Client } from '../../../client/client.js';
import { errorText } from '../../../client/errors.js';
import type { Latencies } from './latencies.js';

/** Number of random bytes in a key, after the prefix. */
const RANDOM_BYTES = 8;

/** What to write, and with which clients. */
export interface WriteLoadOptions {
  readonly clients: readonly Pick<Client, 'kv'>[];
  readonly prefix: Buffer;
  /** Length of a key after the prefix. */
  readonly keyBytes: number;
  readonly valueBytes: number;
  readonly clock: Pick<Clock, 'monotonicMillis'>;
  readonly random: Pick<Random, 'bytes'>;
  readonly callOptions?: CallOptions;
}

/**
 * Puts random keys with many clients at the same time. Each client has one request in flight.
 * @param next resolves when the next put may start; false ends the load
 * @param latencies counts the results while the load runs
 */
export async function runWriteLoad(
  options: WriteLoadOptions,
  next: () => Promise<boolean>,
  latencies: Latencies,
): Promise<void> {
  const { prefix, keyBytes, valueBytes, clock, random, callOptions } = options;
  const value = Buffer.alloc(valueBytes);
  const padding = Buffer.alloc(keyBytes - RANDOM_BYTES);
  const write = async ({ kv }: Pick<Client, 'kv'>): Promise<void> => {
    while (await next()) {
      const key = Buffer.concat([prefix, random.bytes(RANDOM_BYTES), padding]);
      const started = clock.monotonicMillis();
      try {
        await kv.put({ key, value }, callOptions);
        latencies.add((clock.monotonicMillis() - started) / 1000);
      } catch (error) {
        latencies.fail(errorText(error));
      }
    }
  };
  await Promise.all(options.clients.map(write));
}
