import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The releases of etcd that the tests compare with, by minor version, the newest first. */
const REAL_MINORS = [7, 6, 5, 4] as const;

export type RealMinor = (typeof REAL_MINORS)[number];

/** The programs of one release of etcd. */
export interface RealRelease {
  readonly directory: string;
  readonly etcd: string;
  readonly etcdctl: string;
  /** The program for snapshot files and data directories: etcdutl, or etcdctl before 3.5. */
  readonly filesProgram: string;
  /** For example `3.4.23`. */
  readonly version: string;
  /** 4 for 3.4.23. */
  readonly minor: number;
}

/** The environment in which etcdctl uses version 3 of the API. */
export const REAL_ENVIRONMENT: Readonly<Record<string, string>> = {
  PATH: process.env.PATH ?? '',
  ETCDCTL_API: '3',
};

const { ETCDKIT_REQUIRE_PROGRAMS, ETCDKIT_ETCD_BIN_DIR, XDG_CACHE_HOME, HOME } = process.env;
const CACHE = join(XDG_CACHE_HOME || join(HOME || '/tmp', '.cache'), 'etcdkit');
/** Debian 12 installs etcd 3.4 here. */
const SYSTEM_DIRECTORY = '/usr/bin';

function versionOf(program: string, argument: string): string | undefined {
  if (!existsSync(program)) return undefined;
  const text = execFileSync(program, [argument], { stdio: 'pipe', env: REAL_ENVIRONMENT });
  return /version:? v?(\d+\.\d+\.\d+)/i.exec(text.toString())?.[1];
}

function releaseIn(directory: string): RealRelease | undefined {
  const etcd = join(directory, 'etcd');
  const etcdctl = join(directory, 'etcdctl');
  const etcdutl = join(directory, 'etcdutl');
  const version = versionOf(etcd, '--version');
  if (version === undefined || !existsSync(etcdctl)) return undefined;
  const filesProgram = existsSync(etcdutl) ? etcdutl : etcdctl;
  return { directory, etcd, etcdctl, filesProgram, version, minor: Number(version.split('.')[1]) };
}

/** Where `etcd-releases/build` puts the release that the Go module of a minor version requires. */
function builtDirectory(minor: RealMinor): string {
  const module = readFileSync(new URL(`etcd-releases/3.${minor}/go.mod`, import.meta.url), 'utf8');
  return join(CACHE, `etcd-${/etcd\/server\/v3 v(\S+)/.exec(module)?.[1]}`);
}

const chosen = ETCDKIT_ETCD_BIN_DIR ? releaseIn(ETCDKIT_ETCD_BIN_DIR) : undefined;
if (ETCDKIT_ETCD_BIN_DIR && chosen === undefined) {
  throw new Error(`ETCDKIT_ETCD_BIN_DIR: there is no etcd with etcdctl in ${ETCDKIT_ETCD_BIN_DIR}`);
}

const installed: readonly RealRelease[] = [
  chosen,
  ...[builtDirectory(7), builtDirectory(6), builtDirectory(5), SYSTEM_DIRECTORY].map(releaseIn),
].filter((release) => release !== undefined);

/** Returns the programs of etcd 3.`minor`, or undefined if they are not installed. */
export function realRelease(minor: RealMinor): RealRelease | undefined {
  return installed.find((release) => release.minor === minor);
}

/** The releases that are not installed. Their tests are skipped. */
export const missingMinors: readonly RealMinor[] = REAL_MINORS.filter(
  (minor) => realRelease(minor) === undefined,
);

if (ETCDKIT_REQUIRE_PROGRAMS && missingMinors.length > 0) {
  throw new Error(
    `ETCDKIT_REQUIRE_PROGRAMS is set, but etcd 3.${missingMinors[0]} is not installed`,
  );
}

/** Whether a real etcd and etcdctl are installed. Tests that need them are skipped otherwise. */
export const hasRealEtcd: boolean = installed.length > 0;

/**
 * The release of the tests that name none: the one in ETCDKIT_ETCD_BIN_DIR, or else the newest. If
 * there is none, its version is empty.
 */
export const MAIN_RELEASE: RealRelease = installed[0] ?? {
  directory: SYSTEM_DIRECTORY,
  etcd: join(SYSTEM_DIRECTORY, 'etcd'),
  etcdctl: join(SYSTEM_DIRECTORY, 'etcdctl'),
  filesProgram: join(SYSTEM_DIRECTORY, 'etcdutl'),
  version: '',
  minor: 0,
};

export const REAL_ETCD: string = MAIN_RELEASE.etcd;
export const REAL_ETCDCTL: string = MAIN_RELEASE.etcdctl;
export const REAL_FILES_PROGRAM: string = MAIN_RELEASE.filesProgram;
export const realVersion: string = MAIN_RELEASE.version;
export const realMinor: number = MAIN_RELEASE.minor;

/** True if the main release is installed and is 3.`minor` or later. */
export const isRealSince = (minor: number): boolean => hasRealEtcd && realMinor >= minor;

/** True if the main release is installed and older than 3.`minor`. */
export const isRealBefore = (minor: number): boolean => hasRealEtcd && realMinor < minor;
