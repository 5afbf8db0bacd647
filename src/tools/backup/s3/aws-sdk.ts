import { createRequire } from 'node:module';
import { nodeEnvironment } from '../../../base/platform/process/node-environment.js';

interface SdkPackages {
  '@aws-sdk/client-s3': typeof import('@aws-sdk/client-s3');
  '@aws-sdk/credential-providers': typeof import('@aws-sdk/credential-providers');
  '@smithy/core/config': typeof import('@smithy/core/config');
  '@smithy/node-http-handler': typeof import('@smithy/node-http-handler');
}

/**
 * Loads a package of Amazon's SDK. `import` would take twice as long, and would put the SDK into
 * the bundle of every program that uses etcdkit as a library.
 */
export function loadSdk<Name extends keyof SdkPackages>(name: Name): SdkPackages[Name] {
  // Otherwise the SDK prints a notice about the versions of Node.js that its later releases support.
  Object.assign(nodeEnvironment, { AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: 'true' });
  return createRequire(import.meta.url)(name);
}

const ignore = (): void => {};

/** Settings for every client of the SDK, including those that fetch credentials. */
export const SDK_SETTINGS = {
  // In the mode `auto`, which users can configure, the SDK asks the metadata service for the region.
  defaultsMode: 'standard',
  // Without a logger, the SDK prints warnings to stderr. Failures reach the user as errors.
  logger: { debug: ignore, info: ignore, warn: ignore, error: ignore },
} as const;
