import { createRequire } from 'node:module';
import { errorMessage } from '../../../base/errors.js';
import { StoreError } from '../store.js';

/*
 * The SDKs of Azure and Google are not installed with etcdkit. This file loads one when a bucket
 * needs it, or tells the user what to install.
 */

interface Sdks {
  '@azure/identity': typeof import('@azure/identity');
  '@azure/storage-blob': typeof import('@azure/storage-blob');
  '@googleapis/storage': typeof import('@googleapis/storage');
}

/** The tested releases, as in package.json. */
export const SDK_VERSIONS: Readonly<Record<keyof Sdks, string>> = {
  '@azure/identity': '4.14.1',
  '@azure/storage-blob': '12.35.0',
  '@googleapis/storage': '21.2.0',
};

/**
 * Loads an SDK that users install beside etcdkit. It uses `require`, because the build would copy
 * an imported package into our bundles.
 * @throws StoreError if it is not installed, or cannot be loaded
 */
export function loadOptionalSdk<Name extends keyof Sdks>(name: Name): Sdks[Name] {
  try {
    return createRequire(import.meta.url)(name);
  } catch (error) {
    const [maker = ''] = name.split('/');
    const packages = Object.entries(SDK_VERSIONS)
      .filter(([each]) => each.startsWith(maker))
      .map((each) => each.join('@'));
    const [reason = ''] = errorMessage(error).split('\n');
    const problem = reason.includes(`'${name}'`)
      ? 'is not installed'
      : `cannot be loaded (${reason})`;
    const advice = `run "npm install -g ${packages.join(' ')}", without -g if etcdkit is installed in a project`;
    throw new StoreError(`the optional package ${name} ${problem}: ${advice}`, error);
  }
}
