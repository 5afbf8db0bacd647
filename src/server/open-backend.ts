import { errorMessage } from '../base/errors.js';
import { humanizeBytes } from '../base/go-format.js';
import type { Logger } from '../base/logger.js';
import type { Backend } from '../storage/backend/backend.js';
import type { ServerConfig } from './config/server-config.js';
import type { ServerMetrics } from './metrics/server-metrics.js';
import type { ServerPlatform } from './platform.js';

const BYTES_PER_MEGABYTE = 1024 * 1024;

export interface OpenBackendOptions {
  readonly config: ServerConfig;
  readonly platform: ServerPlatform;
  readonly logger: Logger;
  readonly metrics: ServerMetrics;
  /** The directory of the database file. */
  readonly directory: string;
  readonly onFatal: (error: unknown) => void;
}

/** Opens the database, and defragments it if that frees enough space. */
export async function openServerBackend(options: OpenBackendOptions): Promise<Backend> {
  const { config, platform, logger, metrics, directory, onFatal } = options;
  const backend = await platform.openBackend({
    ...config,
    directory,
    batchIntervalMillis: config.backendBatchMillis,
    busyBatchIntervalMillis: config.backendBusyBatchMillis,
    batchLimit: config.backendBatchLimit,
    locksMemory: config.memoryMlock,
    metrics: metrics.backend,
    logger,
    onFatal,
  });
  const thresholdBytes = config.bootstrapDefragThresholdMegabytes * BYTES_PER_MEGABYTE;
  if (thresholdBytes > 0) await defragmentIfWorthwhile(backend, thresholdBytes, logger);
  return backend;
}

async function defragmentIfWorthwhile(
  backend: Backend,
  thresholdBytes: number,
  logger: Logger,
): Promise<void> {
  const { allocated, inUse } = backend.size();
  const fields = {
    'current-db-size-bytes': allocated,
    'current-db-size': humanizeBytes(allocated),
    'current-db-size-in-use-bytes': inUse,
    'current-db-size-in-use': humanizeBytes(inUse),
    'bootstrap-defrag-threshold-bytes': thresholdBytes,
    'bootstrap-defrag-threshold': humanizeBytes(thresholdBytes),
  };
  if (allocated - inUse < thresholdBytes) {
    logger.info('Skipping defragmentation', fields);
    return;
  }
  logger.info('defragmenting', fields);
  try {
    await backend.defragment();
    const after = humanizeBytes(backend.size().allocated);
    logger.info('finished defragmenting directory', { 'current-db-size': after });
  } catch (error) {
    // The defragmented copy may not fit on the disk. The old file is still complete, so keep using
    // it.
    logger.error('failed to defragment the database', { error: errorMessage(error) });
  }
}
