/**
 * One binary stands in for several programs, and behaves according to the name under which it was
 * started. This file says how these programs differ, and describes the groups of commands, such as
 * `lease`, which have no file of their own in `commands/`.
 */

import { boolFlag, type Flags } from '../../base/flags/declaration.js';
import {
  DUMP_DB_GLOBAL_FLAGS,
  DUMP_LOGS_GLOBAL_FLAGS,
  GLOBAL_FLAGS,
  OWN_GLOBAL_FLAGS,
  UTILITY_GLOBAL_FLAGS,
} from './global-flags.js';

/** Names under which the program can be started. */
export type ProgramName =
  | 'etcdkit'
  | 'etcd'
  | 'etcdctl'
  | 'etcdutl'
  | 'etcd-dump-logs'
  | 'etcd-dump-db'
  | 'etcd-dump-metrics';

/** A command that only groups subcommands (`lease`). */
export interface GroupCommand {
  readonly summary: string;
  readonly usage: string;
  readonly section: Section;
  /** Flags that every subcommand takes. */
  readonly flags?: Flags;
}

/** Headings of the root help page, in this order. */
export const SECTIONS = [
  'Key-value commands',
  'Cluster maintenance commands',
  'Concurrency commands',
  'Authentication commands',
  'Utility commands',
  'Server commands',
] as const;

export type Section = (typeof SECTIONS)[number];

/** Properties of a program other than its commands. */
export interface ProgramDescription {
  readonly summary: string;
  /** Flags that every command of the program accepts. */
  readonly globalFlags: Flags;
  /** Whether help pages list the global flags. If not, the command `options` lists them. */
  readonly listsGlobalFlags?: boolean;
  /** Whether help pages omit the description. */
  readonly helpIsUsage?: boolean;
  /**
   * Set if the whole program is one command or group of etcdkit: `etcd-dump-db hash` runs `etcdkit
   * dump-db hash`, so the root of etcd-dump-db is `dump-db`.
   */
  readonly root?: string;
  /** Whether the command line follows the rules of Go's `flag` package, not those of cobra. */
  readonly hasGoFlags?: boolean;
  /** Whether messages start with the time, like those of Go's `log` package. */
  readonly logsLikeGo?: boolean;
  /** Whether errors in the command line are printed to stdout as well as to stderr. */
  readonly repeatsErrors?: boolean;
}

export const PROGRAMS: Readonly<Record<ProgramName, ProgramDescription>> = {
  etcdkit: {
    summary:
      'Backs up, debugs and recovers the etcd 3.4 to 3.7 that you already run. It also has the commands of etcdctl and etcdutl, and a server of its own.',
    globalFlags: { ...GLOBAL_FLAGS, ...OWN_GLOBAL_FLAGS },
  },
  // This entry is used only for `etcd gateway` and `etcd grpc-proxy`. The server parses its own
  // command line.
  etcd: {
    summary: 'Runs a cluster member or a proxy.',
    globalFlags: {},
    listsGlobalFlags: true,
  },
  etcdctl: {
    summary: 'Reads and changes the keys of an etcd cluster, and manages the cluster.',
    globalFlags: GLOBAL_FLAGS,
  },
  etcdutl: {
    summary: 'Works on the files of etcd: snapshots and data directories.',
    globalFlags: UTILITY_GLOBAL_FLAGS,
    listsGlobalFlags: true,
    helpIsUsage: true,
  },
  'etcd-dump-logs': {
    summary: 'Prints the entries of a write-ahead log.',
    globalFlags: DUMP_LOGS_GLOBAL_FLAGS,
    listsGlobalFlags: true,
    root: 'dump-logs',
    hasGoFlags: true,
    logsLikeGo: true,
  },
  'etcd-dump-db': {
    summary: 'Shows what a database file contains.',
    globalFlags: DUMP_DB_GLOBAL_FLAGS,
    listsGlobalFlags: true,
    root: 'dump-db',
    logsLikeGo: true,
    repeatsErrors: true,
  },
  'etcd-dump-metrics': {
    summary: 'Prints the names, descriptions and labels of all metrics.',
    globalFlags: {},
    listsGlobalFlags: true,
    root: 'dump-metrics',
    hasGoFlags: true,
  },
};

/**
 * Returns the flags that a command has in a program. Under the names of etcd's programs, the
 * command lacks the flags that only etcdkit has, which it lists in `etcdkitFlags`.
 */
export function flagsIn<Flag>(
  program: ProgramName,
  command: {
    readonly flags: Readonly<Record<string, Flag>>;
    readonly etcdkitFlags?: readonly string[] | undefined;
  },
): Readonly<Record<string, Flag>> {
  const { flags, etcdkitFlags } = command;
  if (program === 'etcdkit' || etcdkitFlags === undefined) return flags;
  return Object.fromEntries(Object.entries(flags).filter(([name]) => !etcdkitFlags.includes(name)));
}

/** Flags of `endpoint` that its subcommands inherit. */
export const ENDPOINT_FLAGS = {
  cluster: boolFlag('ask every member of the cluster, not only --endpoints', { inherited: true }),
};

const maintenance = 'Cluster maintenance commands';
const authentication = 'Authentication commands';

/**
 * Commands that only group subcommands, by name. A program includes a group if it includes at least
 * one of the group's subcommands.
 */
export const GROUPS: Readonly<Record<string, GroupCommand>> = {
  alarm: { summary: 'Lists and disarms alarms', usage: 'alarm <subcommand>', section: maintenance },
  auth: {
    summary: 'Enables or disables authentication, and checks access',
    usage: 'auth <enable or disable>',
    section: authentication,
  },
  backup: {
    summary: 'Takes, verifies and restores backups',
    usage: 'backup <subcommand>',
    section: maintenance,
  },
  bbolt: {
    summary: 'Examines and repairs database files page by page',
    usage: 'bbolt <subcommand>',
    section: 'Utility commands',
  },
  cert: {
    summary: 'Examines and renews TLS certificates',
    usage: 'cert <subcommand>',
    section: 'Utility commands',
  },
  check: {
    summary: 'Measures a cluster under a test load',
    usage: 'check <subcommand>',
    section: 'Utility commands',
  },
  cluster: {
    summary: 'Sets up a cluster',
    usage: 'cluster <subcommand>',
    section: 'Server commands',
  },
  context: {
    summary: 'Manages named connection settings for clusters',
    usage: 'context <subcommand>',
    section: 'Utility commands',
  },
  data: {
    summary: 'Shows disk usage',
    usage: 'data <subcommand>',
    section: 'Utility commands',
  },
  db: {
    summary: 'Checks database files',
    usage: 'db <subcommand>',
    section: 'Utility commands',
  },
  'dump-db': {
    summary: 'Inspects the contents of database files',
    usage: 'dump-db <subcommand>',
    section: 'Utility commands',
  },
  downgrade: {
    summary: 'Downgrades a cluster to the previous minor version',
    usage: 'downgrade <subcommand>',
    section: maintenance,
  },
  endpoint: {
    summary: 'Shows the health and status of individual members',
    usage: 'endpoint <subcommand>',
    section: maintenance,
    flags: ENDPOINT_FLAGS,
  },
  freelist: {
    summary: 'Drops or rebuilds the freelist',
    usage: 'bbolt surgery freelist <subcommand>',
    section: 'Utility commands',
  },
  gateway: {
    summary: 'Runs a TCP proxy for a cluster',
    usage: 'gateway <subcommand>',
    section: 'Server commands',
  },
  'grpc-proxy': {
    summary: 'Runs a caching gRPC proxy for a cluster',
    usage: 'grpc-proxy <subcommand>',
    section: 'Server commands',
  },
  lease: {
    summary: 'Manages leases, which make keys expire',
    usage: 'lease <subcommand>',
    section: 'Key-value commands',
  },
  maintain: {
    summary: 'Defragments a whole cluster, and recovers space',
    usage: 'maintain <subcommand>',
    section: maintenance,
  },
  member: {
    summary: 'Lists and changes the members of a cluster',
    usage: 'member <subcommand>',
    section: maintenance,
  },
  meta: {
    summary: 'Checks or edits the two meta pages',
    usage: 'bbolt surgery meta <subcommand>',
    section: 'Utility commands',
  },
  role: {
    summary: 'Manages roles and their permissions',
    usage: 'role <subcommand>',
    section: authentication,
  },
  snapshot: {
    summary: 'Saves, inspects and restores snapshots',
    usage: 'snapshot <subcommand>',
    section: maintenance,
  },
  surgery: {
    summary: 'Writes a repaired copy of a damaged file',
    usage: 'bbolt surgery <subcommand>',
    section: 'Utility commands',
  },
  user: {
    summary: 'Manages users and their roles',
    usage: 'user <subcommand>',
    section: authentication,
  },
  wal: {
    summary: 'Checks, searches and replays a WAL; dump-logs prints it',
    usage: 'wal <subcommand>',
    section: 'Utility commands',
  },
};
