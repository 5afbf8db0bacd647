import { errorMessage } from '../base/errors.js';
import type { Logger } from '../base/logger.js';
import { readPipe } from '../base/platform/files/pipes.js';
import type { ServerConfig } from './config/server-config.js';
import type { Limits, LimitsParts } from './limits/enforce-limits.js';
import type { ServerPlatform } from './platform.js';
import type { Shutdown } from './shutdown.js';

/** Puts the rules of the limits file in force. */
export type EnforceLimits = (parts: LimitsParts) => Limits;

/** The limits file is missing or invalid. */
export class LimitsFileError extends Error {
  override readonly name = 'LimitsFileError';
}

/**
 * Reads `--limits-file`. Without that flag the result is undefined, and no code for limits is
 * loaded or runs for a request.
 * @throws LimitsFileError
 */
export async function openLimits(setup: {
  readonly config: ServerConfig;
  readonly platform: ServerPlatform;
  readonly logger: Logger;
  readonly shutdown: Shutdown;
}): Promise<EnforceLimits | undefined> {
  const { config, platform, logger, shutdown } = setup;
  if (config.limitsFile === '') return undefined;
  const { LimitsFile } = await import('./limits/limits-file.js');
  const { enforceLimits } = await import('./limits/enforce-limits.js');
  const file = await LimitsFile.open({
    path: config.limitsFile,
    readFile: async (path) => (await readPipe(path)) ?? platform.readConfigFile(path),
    clock: platform.clock,
    logger: logger.at('limits/limits-file.ts'),
  }).catch((cause: unknown) => {
    throw new LimitsFileError(errorMessage(cause), { cause });
  });
  shutdown.cleanups.add(() => file.close());
  return (parts) => enforceLimits(file, parts);
}
