import { boolFlag, type Flags } from './args/flags.js';
import {
  DUMP_DB_GLOBAL_FLAGS,
  DUMP_LOGS_GLOBAL_FLAGS,
  GLOBAL_FLAGS,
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
  /** The etcdkit command or group that this program runs; undefined if the program has several. */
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
    summary: 'etcd, etcdctl and etcdutl in one program.',
    globalFlags: GLOBAL_FLAGS,
  },
  // This entry is used only for etcd's subcommands. The server parses its own command line.
  etcd: {
    summary: 'etcd server',
    globalFlags: {},
    listsGlobalFlags: true,
  },
  etcdctl: {
    summary: 'A simple command line client for etcd3.',
    globalFlags: GLOBAL_FLAGS,
  },
  etcdutl: {
    summary: 'An administrative command line tool for etcd3.',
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
    summary: 'etcd-dump-db inspects etcd db files.',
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

/** Flags of `endpoint` that its subcommands inherit. */
export const ENDPOINT_FLAGS = {
  cluster: boolFlag('use all endpoints from the cluster member list', { inherited: true }),
};

const maintenance = 'Cluster maintenance commands';
const authentication = 'Authentication commands';

/**
 * Commands that only group subcommands, by name. A program includes a group if it includes at least
 * one of the group's subcommands.
 */
export const GROUPS: Readonly<Record<string, GroupCommand>> = {
  alarm: { summary: 'Alarm related commands', usage: 'alarm <subcommand>', section: maintenance },
  auth: {
    summary: 'Enable or disable authentication',
    usage: 'auth <enable or disable>',
    section: authentication,
  },
  backup: {
    summary: 'Backup related commands',
    usage: 'backup <subcommand>',
    section: maintenance,
  },
  bbolt: {
    summary: 'A simple command line tool for inspecting bbolt databases',
    usage: 'bbolt <subcommand>',
    section: 'Utility commands',
  },
  cert: {
    summary: 'Certificate related commands',
    usage: 'cert <subcommand>',
    section: 'Utility commands',
  },
  check: {
    summary: 'commands for checking properties of the etcd cluster',
    usage: 'check <subcommand>',
    section: 'Utility commands',
  },
  data: {
    summary: 'Data usage related commands',
    usage: 'data <subcommand>',
    section: 'Utility commands',
  },
  db: {
    summary: 'Database file related commands',
    usage: 'db <subcommand>',
    section: 'Utility commands',
  },
  'dump-db': {
    summary: 'Inspects the contents of database files',
    usage: 'dump-db <subcommand>',
    section: 'Utility commands',
  },
  downgrade: {
    summary: 'Downgrade related commands',
    usage: 'downgrade <subcommand>',
    section: maintenance,
  },
  endpoint: {
    summary: 'Endpoint related commands',
    usage: 'endpoint <subcommand>',
    section: maintenance,
    flags: ENDPOINT_FLAGS,
  },
  freelist: {
    summary: 'freelist related surgery commands',
    usage: 'bbolt surgery freelist <subcommand>',
    section: 'Utility commands',
  },
  gateway: {
    summary: 'gateway related command',
    usage: 'gateway <subcommand>',
    section: 'Server commands',
  },
  'grpc-proxy': {
    summary: 'grpc-proxy related command',
    usage: 'grpc-proxy <subcommand>',
    section: 'Server commands',
  },
  lease: {
    summary: 'Lease related commands',
    usage: 'lease <subcommand>',
    section: 'Key-value commands',
  },
  maintain: {
    summary: 'Maintenance of a whole cluster',
    usage: 'maintain <subcommand>',
    section: maintenance,
  },
  member: {
    summary: 'Membership related commands',
    usage: 'member <subcommand>',
    section: maintenance,
  },
  meta: {
    summary: 'meta page related surgery commands',
    usage: 'bbolt surgery meta <subcommand>',
    section: 'Utility commands',
  },
  role: { summary: 'Role related commands', usage: 'role <subcommand>', section: authentication },
  snapshot: {
    summary: 'Manages etcd node snapshots',
    usage: 'snapshot <subcommand>',
    section: maintenance,
  },
  surgery: {
    summary: 'surgery related commands',
    usage: 'bbolt surgery <subcommand>',
    section: 'Utility commands',
  },
  user: { summary: 'User related commands', usage: 'user <subcommand>', section: authentication },
  wal: {
    summary: 'Write-ahead log related commands',
    usage: 'wal <subcommand>',
    section: 'Utility commands',
  },
};
