import { silentLogger } from '../../../src/base/logger.js';
import type { Random } from '../../../src/base/platform/random/random.js';
import type { RaftConfig } from '../../../src/raft/config.js';
import type { MemoryStorage } from '../../../src/raft/memory-storage.js';

/** A random source that always returns zero, so that election timeouts equal electionTick. */
export const zeroRandom: Random = {
  float: () => 0,
  integer: () => 0,
  bytes: (count) => Buffer.alloc(count),
};

/** The configuration that a member uses, with asynchronous storage writes. */
export function memberConfig(
  id: bigint,
  storage: MemoryStorage,
  overrides: Partial<RaftConfig> = {},
): RaftConfig {
  return {
    id,
    storage,
    electionTick: 10,
    heartbeatTick: 1,
    random: zeroRandom,
    logger: silentLogger,
    asyncStorageWrites: true,
    maxSizePerMessage: 1024 * 1024,
    maxInflightMessages: 512,
    checkQuorum: true,
    preVote: true,
    ...overrides,
  };
}
