/**
 * The types of the facts: everything that the doctor has observed, as plain data. `collect/` fills
 * them in, and the rules in `rules/` read nothing else, so a diagnosis can be repeated from a
 * recording. `doctor --bundle` writes the facts as JSON, under the field names that they have here.
 */

import type { ChainFacts } from '../../protocol/tls/certificate-chain.js';
import type { CertificateFault } from '../../protocol/tls/x509/verify-certificate.js';
import type { DrilledReset } from '../backup/listing/backup-status.js';
import type { LeaseSummary } from '../read/leases/lease-groups.js';
import type { DirectoryPlace } from '../replay/examination/directory-place.js';
import type { CheckName } from './check-names.js';
import type { LogFacts, LogIntake } from './log-facts.js';
import type { MetricsWindow } from './series/metrics.js';
import type { MemberSeries, MetricsHistory } from './series/series.js';
import type { LatencyProbes, SlownessFacts, TimeRange } from './slowness-facts.js';
import type { SettingsFacts } from './start-facts.js';
import type { RecentWrites } from './write-facts.js';

/** A member of the cluster. Ids are in hexadecimal, as in etcdctl's arguments and output. */
export interface MemberFacts {
  readonly id: string;
  /** Empty until the member has started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** Empty until the member has started. */
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

export type AlarmKind = 'NOSPACE' | 'CORRUPT';

export interface SavedAlarm {
  readonly kind: AlarmKind;
  /** The file that shows it. */
  readonly source: string;
}

/** What a member says about itself. */
export interface ServerStatus {
  readonly memberId: string;
  readonly clusterId: string;
  /** Empty if the member knows no leader. */
  readonly leaderId: string;
  readonly version: string;
  readonly revision: number;
  readonly committedIndex: number;
  readonly appliedIndex: number;
  readonly databaseBytes: number;
  readonly usedBytes: number;
  /** 0 if the server does not report its quota, as before etcd 3.6. */
  readonly quotaBytes?: number | undefined;
  readonly alarms: readonly { readonly memberId: string; readonly kind: AlarmKind }[];
  /** Whether it reports that its database does not match its WAL. */
  readonly isMismatched?: boolean;
  /** The other errors in its status, without the alarms and without "no leader". */
  readonly errors?: readonly string[] | undefined;
  /** Set only if the member belongs to a standby, which means that it runs with `--follow`. */
  readonly follow?: StandbyFacts | undefined;
}

/** How far a standby has come with copying its source cluster. */
interface StandbyFacts {
  /** `copying`, `following` or `promoted`. */
  readonly phase: string;
  /** The endpoints of the source cluster. */
  readonly source: string;
  readonly lagRevisions: number;
  readonly lagMillis: number;
  /** The number of writes that the source has accepted after the standby was promoted. */
  readonly lateWrites: number;
  /**
   * Paths of the snapshots that the member saved of its own data each time before it copied the
   * source anew.
   */
  readonly savedCopies?: readonly string[];
  readonly problems: readonly string[];
}

/** Why a server does not answer. */
export interface ServerFailure {
  /**
   * The protocol layer at which the connection failed, or `call` if the server refused the request.
   */
  readonly layer: string;
  readonly problem: string;
  readonly hint: string | undefined;
}

/** Bounds of the offset between a server's clock and this machine's clock, in milliseconds. */
export interface ClockOffset {
  readonly min: number;
  readonly max: number;
}

/** The traffic of one client during the time in which the server's metrics were sampled. */
export interface ClientTraffic {
  /** Address of the client. */
  readonly address: string;
  /** Set if the client runs on this machine and the current user may see its process. */
  readonly process: { readonly name: string; readonly id: number } | undefined;
  readonly sentBytes: number;
  readonly receivedBytes: number;
}

/**
 * The connections of one client, added up. Connections belong to one client if they have the same
 * user. Those without a user are grouped by certificate, and those without either by host.
 */
export interface ClientGroup {
  readonly by: 'user' | 'certificate' | 'address';
  readonly name: string;
  /** The address of the busiest connection. */
  readonly address: string;
  readonly connections: number;
  /** The fraction of the member's time that the requests of these connections took. */
  readonly timeShare: number;
  readonly requestsPerSecond: number;
  readonly bytesPerSecond: number;
  readonly watchers: number;
  /** The memory that the server holds for these connections. */
  readonly heldBytes: number;
}

/** What is known about one server. */
export interface ServerFacts {
  readonly endpoint: string;
  /** True if the user gave the endpoint; false if it comes from the member list. */
  readonly isNamed: boolean;
  /** Undefined if the server does not answer and no member has this address. */
  readonly memberId: string | undefined;
  readonly failure: ServerFailure | undefined;
  /**
   * Whether the server refuses calls because it is repairing its database or its log from other
   * members.
   */
  readonly isRepairing?: boolean;
  /** Whether the server answered no call in time, although its metrics show that it has a leader. */
  readonly isOverloaded?: boolean;
  readonly status: ServerStatus | undefined;
  /** Set in place of `status` if the server belongs to another cluster than the examined one. */
  readonly stranger?: Stranger | undefined;
  readonly metrics: MetricsWindow | undefined;
  /** How long the slowest linearizable read took. Undefined unless the first one succeeded. */
  readonly readMillis?: number | undefined;
  readonly position?: LogPosition | undefined;
  /** Undefined unless some member seemed slow. */
  readonly probes?: LatencyProbes | undefined;
  readonly clock: ClockOffset | undefined;
  /** The certificate of a TLS server. */
  readonly certificate: ChainFacts | undefined;
  /** The busiest clients. Undefined if the server is on another machine. */
  readonly clients: readonly ClientTraffic[] | undefined;
  /** The largest clients in the server's own list of clients. etcd keeps no such list. */
  readonly clientGroups?: readonly ClientGroup[] | undefined;
  /**
   * The rules of the server's limits file (`serve --limits-file`) that refused requests while the
   * server was observed.
   */
  readonly refusingRules?: readonly { readonly name: string; readonly refused: number }[];
  readonly limits?: LimitsFacts | undefined;
}

/**
 * Which revision a member had at some index of the Raft log. A status does not read both at one
 * moment, so the index is known only to lie between two bounds. In a quiet cluster they are equal.
 */
export interface LogPosition {
  readonly revision: number;
  readonly minIndex: number;
  readonly maxIndex: number;
}

/** A server that answers, but belongs to another cluster than the one that is examined. */
interface Stranger {
  readonly status: ServerStatus;
  /** The members of its own cluster; empty if it does not tell them. */
  readonly members: readonly MemberFacts[];
}

/** Why a certificate is not accepted. */
export interface CertificateFlaw {
  readonly fault: CertificateFault;
  readonly reason: string;
}

/** What is behind an address, as far as it shows without a login. */
export interface PortFacts {
  readonly url: string;
  /** The kind of port that settings or the list of members say is at this address. */
  readonly role: 'peer' | 'client' | 'metrics';
  /**
   * What happens when the doctor connects:
   * - `unresolved`: the host name has no address
   * - `unreachable`: packets are dropped, or there is no route
   * - `closed`: the connection is refused
   * - `silent`: the connection is accepted, but nothing answers
   * - `open`: the connection is accepted and then ended, as by a server that wants a client
   *   certificate
   * - `foreign`: another program answers
   * - `etcd`: etcd or etcdkit answers
   */
  readonly state: 'unresolved' | 'unreachable' | 'closed' | 'silent' | 'open' | 'foreign' | 'etcd';
  /**
   * For the state `open`, the TLS alert that ended the connection. For `foreign`, the name that the
   * program gives itself.
   */
  readonly detail?: string | undefined;
  /** The process that listens, if it is on this machine and is not known to be etcd. */
  readonly process?: { readonly name: string; readonly id: number } | undefined;
  /** Whether the port speaks TLS; undefined if the probe did not show that. */
  readonly isTls?: boolean;
  readonly certificate?: ChainFacts;
  /**
   * Identifies the key of the certificate's issuer, which tells two authorities with the same name
   * apart. Empty if the certificate has no such id.
   */
  readonly authorityKeyId?: string;
  /**
   * What is wrong with the certificate itself, such as its dates, host names or key usage. Whether
   * its issuer is trusted is in `trust`.
   */
  readonly flaw?: CertificateFlaw | undefined;
  /**
   * The result of checking the certificate against the authorities that one member trusts. `file`
   * is the file with that member's settings.
   */
  readonly trust?: { readonly file: string; readonly flaw?: CertificateFlaw | undefined };
  /**
   * Set if the doctor presented a member's peer certificate at this port: the file with that
   * member's settings.
   */
  readonly askedAs?: string;
  readonly version?: string;
  readonly clusterId?: string;
  readonly members?: readonly MemberFacts[];
  /** Whether etcd serves clients at what should be a peer URL. */
  readonly isClientPort?: boolean;
  /**
   * What a metrics port says. `links` is the number of other members that its member is connected
   * to.
   */
  readonly metrics?: {
    readonly memberId: string;
    readonly hasLeader: boolean;
    readonly links: number;
  };
}

/** A server's limits file. */
interface LimitsFacts {
  readonly file: string;
  /** Why the file is invalid; empty if it is valid. */
  readonly error: string;
  /** The names of the rules in force, including those that only count requests and refuse none. */
  readonly ruleNames?: readonly string[];
}

/** A URL at which members reach each other over TLS. */
interface PeerFacts {
  readonly endpoint: string;
  readonly certificate: ChainFacts;
}

/**
 * The hash of a member's keys. All members are asked for the same revision, and one that has
 * compacted it, or has not reached it, gives its newest.
 */
export interface HashFacts {
  readonly memberId: string;
  readonly hash: number;
  readonly revision: number;
  readonly compactRevision: number;
}

/** Keys with a common prefix. */
export interface RangeFacts {
  /** The prefix, formatted as the CLI prints keys; undefined if key names are omitted. */
  readonly prefix: string | undefined;
  readonly keys: number;
  /** Size of the keys and values; an estimate unless all keys were read. */
  readonly bytes: number;
  /** Number of keys that were read. */
  readonly sampledKeys?: number | undefined;
  /** Size of these keys' earlier values that no compaction has removed; a low estimate. */
  readonly oldBytes?: number | undefined;
}

/** All keys that exist now, without their history. */
export type CurrentKeys = Omit<RangeFacts, 'prefix'>;

/**
 * What is known about a data directory. In this type, "the log" is the write-ahead log. If a server
 * is using the directory, only its list of members is read.
 */
export interface DirectoryFacts {
  readonly path: string;
  /** The absolute form of `path`, for advice that writes the path into a member's settings. */
  readonly absolutePath?: string;
  /** The program that last used the directory. */
  readonly program: 'etcd' | 'etcdkit';
  /** Whether a server is using the directory. */
  readonly isInUse: boolean;
  /** Empty if the log cannot be read. */
  readonly memberId: string;
  readonly clusterId: string;
  /**
   * The member that owns the directory, as it was before any removal; undefined if the log does not
   * mention this member.
   */
  readonly self: MemberFacts | undefined;
  /** The members of the cluster at the time when this member stopped. */
  readonly members: readonly MemberFacts[];
  readonly isRemoved: boolean;
  readonly alarms: readonly AlarmKind[];
  /** Damage to the log or the database that prevents the member from starting. */
  readonly damage: readonly string[];
  /** Whether the member runs etcdkit, and would repair the damage from another member. */
  readonly isRepairable?: boolean;
  /** Whether the only damage is a readable database that does not match the WAL. A member serves it. */
  readonly isMismatched?: boolean;
  /**
   * Whether this is no live data directory, but the copy of its old files that an etcdkit member
   * kept when it recovered its log from the other members.
   */
  readonly isKeptCopy?: boolean;
  /** Why the WAL does not decide between the databases of etcd and etcdkit, if it has both. */
  readonly undecidedDatabases?: string | undefined;
  /** Whether the log is among the damaged parts. */
  readonly isLogDamaged?: boolean;
  /** Damage in old parts of the log, which a start does not read. */
  readonly oldDamage?: readonly string[];
  /** Faults that do no harm, because the file is not needed or a start creates it again. */
  readonly notes?: readonly string[];
  /** The member's `--wal-dir`, if it was named. */
  readonly walDirectory?: string | undefined;
  /**
   * Whether the log is missing and no `--wal-dir` was named. The log may then just be elsewhere.
   */
  readonly lacksWalDirectory?: boolean;
  /** The index of the last Raft entry that the log has, or that the database has applied. */
  readonly lastIndex?: number;
  /**
   * The index of the last entry up to which the database and the undamaged part of the log give the
   * complete state. Of several damaged directories, the one with the highest index has the most
   * data.
   */
  readonly reach?: number;
  /** Whether the member has started on this directory, but its log has no entry from any leader. */
  readonly isBlank?: boolean;
  /**
   * Whether the directory has neither a log nor data, as before a first start or after a failed
   * join.
   */
  readonly isEmpty?: boolean;
  /**
   * Whether even the subdirectory `member` is missing, so that no server has ever started on it.
   */
  readonly lacksMemberDirectory?: boolean;
  /** Whether a restore has made the directory, and no member has served from it since. */
  readonly isFreshlyRestored?: boolean;
  /** The newest revision in its database. */
  readonly revision?: number | undefined;
  /** Whether its newest `.snap` file has keys of etcd's v2 API. */
  readonly hasV2Keys?: boolean;
  readonly v2?: V2Facts | undefined;
  /** The version at which its cluster ran, such as `3.5.0`. */
  readonly clusterVersion?: string | undefined;
  /**
   * How its keys differ from those in the other examined directories. Empty if they do not differ,
   * or if this directory is proved to be the right one.
   */
  readonly differences?: readonly string[];
  /** The other directories that have the same cluster id, but another history. */
  readonly foreignPaths?: readonly string[];
  /**
   * etcd's database has no checksums, so its rows can be checked only against the log. This is the
   * last revision that the log does not confirm; 0 if it confirms all.
   */
  readonly uncheckedRevision?: number;
  /** Set if some revisions are unchecked: the numbers of confirmed, unchecked and doubtful keys. */
  readonly keyCounts?: Readonly<Record<string, number>> | undefined;
  /** The same numbers as lines for the report, with the names of the doubtful keys. */
  readonly keyLines?: readonly string[] | undefined;
  /** Who owns the directory and whether it can be renamed, for advice that moves files. */
  readonly place?: DirectoryPlace;
  /** Free space on the directory's disk; undefined if the system does not report it. */
  readonly freeBytes: number | undefined;
}

/** The data of the v2 API in a directory of etcd 3.4 or 3.5. The lists have only the first paths. */
export interface V2Facts {
  /** The number of keys, empty directories, users and roles in the last Raft snapshot. */
  readonly stored: number;
  readonly storedPaths: readonly string[];
  /** The number of v2 requests in the WAL after that snapshot. */
  readonly requests: number;
  readonly writtenPaths: readonly string[];
}

/** A Kubernetes object whose finalizers hold up the deletion of its namespace. */
export interface HeldObject {
  readonly resource: string;
  readonly name: string;
  readonly finalizers: readonly string[];
}

/** A Kubernetes namespace that is being deleted. */
export interface TerminatingNamespace {
  readonly name: string;
  /** Its `deletionTimestamp`. */
  readonly since: string;
  /** The finalizers in its `spec`. Those in its `metadata` are in `held`. */
  readonly finalizers: readonly string[];
  /** The messages of its conditions that are true. */
  readonly conditions: readonly string[];
  /** Number of objects in it, without events. */
  readonly objects: number;
  /** The objects with finalizers. The namespace itself is one of them if its `metadata` has any. */
  readonly held: readonly HeldObject[];
}

/** The complete input of the rules. It can be serialized as JSON. */
export interface Facts {
  /** When the facts were collected, in milliseconds since the Unix epoch. */
  readonly atMillis: number;
  /** Flags for commands that connect to the cluster, such as `--cacert=ca.crt`. */
  readonly connectionFlags: readonly string[];
  /** The names of the variables that give a login in the user's shell. */
  readonly loginVariables?: readonly string[] | undefined;
  /** Whether that login is of another cluster than the examined one. */
  readonly isLoginForeign?: boolean | undefined;
  /** Undefined if the user has the root role, needs none, or gets no advice that asks for it. */
  readonly rootRole?: 'lacking' | 'unknown' | undefined;
  readonly servers: readonly ServerFacts[];
  /** The member list from a server or a peer port, or else from a data directory, or else empty. */
  readonly members: readonly MemberFacts[];
  /** Undefined if no member runs, and the list of members may therefore be out of date. */
  readonly clusterId?: string | undefined;
  /**
   * The results of probing the peer ports, the ports that settings name, and the client ports that
   * did not answer.
   */
  readonly ports?: readonly PortFacts[] | undefined;
  /** The certificate with which the doctor has connected. */
  readonly clientCertificate?: ChainFacts | undefined;
  /** The certificates in the file of `--cacert`. */
  readonly authorities?: readonly ChainFacts[] | undefined;
  /** The settings of the members for which the user has named them. */
  readonly settings?: readonly SettingsFacts[] | undefined;
  /** What the server log of each member says. Undefined if none was given. */
  readonly logs?: readonly LogFacts[] | undefined;
  readonly logIntake?: LogIntake | undefined;
  /**
   * The peer URLs whose certificates could be read; undefined if reading them was not attempted.
   */
  readonly peers?: readonly PeerFacts[] | undefined;
  /** What the server logs say about slow requests. */
  readonly slowness?: SlownessFacts | undefined;
  /** The members' metrics from Prometheus. */
  readonly history?: MetricsHistory | undefined;
  /** The pages of `/metrics` that were found in files, joined by member. */
  readonly savedMetrics?: readonly MemberSeries[] | undefined;
  /** The alarms in saved output of etcdctl. */
  readonly savedAlarms?: readonly SavedAlarm[] | undefined;
  /** The period in which incidents are sought. */
  readonly period?: TimeRange | undefined;
  /** Undefined if the hashes were not compared. */
  readonly hashes: readonly HashFacts[] | undefined;
  /** Why they were not, although several voters answered. */
  readonly hashProblem?: string | undefined;
  /** The checks that the user does not demand. */
  readonly skipped?: readonly CheckName[] | undefined;
  /** Why the keys that a check needs could not be read. */
  readonly obstacles?: Readonly<Partial<Record<CheckName, string>>> | undefined;
  /** Whether a member serves keys through the v2 API. */
  readonly hasV2Keys?: boolean | undefined;
  /**
   * The largest key ranges, in descending order. Undefined if there was no reason to look for them.
   */
  readonly ranges: readonly RangeFacts[] | undefined;
  /** Undefined unless the search for ranges has seen all prefixes. */
  readonly currentKeys?: CurrentKeys | undefined;
  /** Undefined if there was no reason to look for hot keys. */
  readonly recentWrites?: RecentWrites | undefined;
  /** Undefined if there are few leases, or if they could not be read. */
  readonly leases?: LeaseSummary | undefined;
  readonly resets?: readonly DrilledReset[] | undefined;
  readonly terminating?: readonly TerminatingNamespace[] | undefined;
  /** Why this node's API server cannot read objects. Undefined if none were tried. */
  readonly unreadableObjects?: readonly string[] | undefined;
  /** Why that API server does not start with its EncryptionConfiguration. */
  readonly refusedEncryptionConfig?: string | undefined;
  readonly directories: readonly DirectoryFacts[];
  /** What could not be examined, and why. */
  readonly omissions: readonly string[];
  /**
   * The omissions whose cause is a missing answer or a missing permission. With any of these, the
   * doctor does not call the cluster healthy.
   */
  readonly failures?: readonly string[] | undefined;
}
