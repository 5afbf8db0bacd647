import { nodeEnvironment } from '../../platform/node-environment.js';

/**
 * The packages of Amazon's SDK are not bundled. Import them only with `import()` or `import type`:
 * a worker program would load a static import at its start, even if it uses no bucket.
 */

const ignore = (): void => {};

/** Settings for every client of the SDK, including those that fetch credentials. */
export const SDK_SETTINGS = {
  // In the mode `auto`, which users can configure, the SDK asks the metadata service for the region.
  defaultsMode: 'standard',
  // Without a logger, the SDK prints warnings to stderr. Failures reach the user as errors.
  logger: { debug: ignore, info: ignore, warn: ignore, error: ignore },
} as const;

/** Turns off the SDK's notice about the versions of Node.js that its later releases support. */
export function silenceVersionNotice(): void {
  Object.assign(nodeEnvironment, { AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: 'true' });
}
