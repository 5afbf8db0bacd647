/**
 * The version of etcd whose behaviour, formats and protocol this package implements. Servers report
 * this version, and so do the programs that run under etcd's names.
 */
export const ETCD_VERSION = '3.7.1';

/** Major and minor version of the API. Clients send it, and `version` prints it. */
export const API_VERSION = '3.7';

/** The version of this package. `npm version` copies it from package.json. */
export const PACKAGE_VERSION = '0.1.0';
