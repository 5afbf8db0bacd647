/**
 * The version of etcd whose behaviour, formats and protocol this package implements. Servers report
 * this version, and so do the programs that run under etcd's names.
 */
export const ETCD_VERSION = '3.7.1';

/** Major and minor version of the API. Clients send it, and `version` prints it. */
export const API_VERSION = '3.7';

/** The version of this package. `npm version` copies it from package.json. */
export const PACKAGE_VERSION = '0.4.0-dev';

/** The build fills this in. Code that runs straight from the sources has none. */
declare const COMMIT_OF_SOURCES: string | undefined;

/**
 * The hash of the commit that this program was built from, or `unknown`. It ends with `-dirty` if
 * the sources had changes, and with `-unchecked` if they came from an archive, where git cannot tell.
 */
export const BUILD_COMMIT: string =
  typeof COMMIT_OF_SOURCES === 'string' ? COMMIT_OF_SOURCES : 'unknown';
