import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { isErrno } from '../../../base/platform/errno.js';
import { workerProgram } from '../../../base/platform/process/worker-program.js';
import type * as awsPackages from './aws-packages.js';

type Sdk = typeof awsPackages;

/** The build of `aws-packages.ts`, within the output folder. */
const BUNDLE = 'aws-sdk.cjs';
const PACKAGES = ['@aws-sdk/client-s3', '@aws-sdk/credential-providers', '@smithy/core/config'];

let loaded: Sdk | undefined;

/**
 * Loads Amazon's SDK from the one file into which the build has bundled it. It uses `require`,
 * because `import` would put a copy into each of our bundles, and into that of every program that
 * uses etcdkit as a library.
 */
export function loadSdk(): Sdk {
  loaded ??= findSdk();
  return loaded;
}

function findSdk(): Sdk {
  const load = createRequire(import.meta.url);
  const bundle = workerProgram(BUNDLE);
  if (bundle !== undefined) return load(fileURLToPath(bundle));
  // A user has bundled the library, or the sources run without a build.
  try {
    return load(load.resolve('etcdkit/package.json').replace(/package\.json$/, `dist/${BUNDLE}`));
  } catch (error) {
    if (!isErrno(error, 'MODULE_NOT_FOUND')) throw error;
    return Object.assign({}, ...PACKAGES.map((name) => load(name)));
  }
}

const ignore = (): void => {};

/** Settings for every client of the SDK, including those that fetch credentials. */
export const SDK_SETTINGS = {
  // The mode is fixed, because users can configure the mode `auto`, in which the SDK asks the
  // machine's metadata service for the region.
  defaultsMode: 'standard',
  // Without a logger, the SDK prints warnings to stderr. Failures reach the user as errors.
  logger: { debug: ignore, info: ignore, warn: ignore, error: ignore },
} as const;
