/**
 * The types of what members' server logs report (`doctor --log`). They are part of `Facts`, and
 * contain no secrets. Times are in milliseconds since 1970, and undefined where a log has none.
 */

import type { LogKind } from './log-messages.js';

/** The lines of one run that report the same trouble. */
export interface LogEvent {
  /** `fatal` is an unknown message with which the program has ended. */
  readonly kind: LogKind | 'fatal';
  /** The message and the error of the first line. */
  readonly text: string;
  readonly count: number;
  readonly firstTime: number | undefined;
  readonly lastTime: number | undefined;
  /** Whether the process ends with this message. */
  readonly isFatal: boolean;
  /** Set if the member could not connect to this other member. */
  readonly peerId?: string | undefined;
  /** Set if the member has rejected a connection, which anybody may have opened. */
  readonly incoming?: Incoming | undefined;
  /** For a fatal or unexplained error: what happened just before its first line. */
  readonly preceding?: readonly Milestone[] | undefined;
}

/** A restart, an election or a change of the members. */
export interface Milestone {
  readonly kind: 'start' | 'election' | 'addition' | 'change';
  readonly text: string;
  readonly time: number | undefined;
}

export type Quotation = Pick<LogEvent, 'text' | 'count' | 'firstTime' | 'lastTime' | 'preceding'>;

/** The lines of the level "error" with one message that the doctor does not know. */
export interface UnexplainedError extends Quotation {
  /** Whether the member has become ready or found a leader since. */
  readonly isOutlived: boolean;
}

/** The connections that one port has rejected. */
export interface Rejections {
  readonly port: Incoming['port'];
  readonly count: number;
  readonly senders: number;
  readonly publicSenders: number;
  /** Whether there were too many senders to count. */
  readonly hasMoreSenders: boolean;
}

/** A time without a leader, because the quorum needed a new member that had not connected yet. */
export interface WaitForMember {
  readonly id: string;
  readonly start: number;
  readonly end?: number | undefined;
}

/** What has become of the files that were given as server logs. */
export interface LogIntake {
  /** Whether some may have lines of etcd that were not read. `Facts.failures` names them. */
  readonly hasUnread: boolean;
  /** Whether a path that the user has named has no line of etcd. */
  readonly hasPathWithoutEtcd: boolean;
  /** The number of other programs' files. */
  readonly skippedFiles: number;
}

/** Consecutive warnings and errors of any kind, also those that the doctor does not know. */
export interface Warnings {
  readonly count: number;
  readonly lastTime: number | undefined;
  /** Without its fields. Undefined for the text of etcd 3.4, which may quote keys. */
  readonly lastMessage: string | undefined;
}

export interface Incoming {
  /** etcd 3.4 and early releases of 3.5 do not name the port. */
  readonly port: 'peer' | 'client' | 'unknown';
  /** The IP address of the other side. */
  readonly sender: string | undefined;
}

/** The life of one process. */
export interface LogRun {
  /** Undefined also if the log begins in the middle of the run. */
  readonly startTime: number | undefined;
  readonly lastTime: number | undefined;
  /** Undefined if the process still runs, or was killed without a trace. */
  readonly end: 'signal' | 'error' | undefined;
  readonly hasServed: boolean;
  /** Set if its first lines were cut off, so that `startTime` is only that of the first one left. */
  readonly lacksStart?: boolean;
}

/** A member of the cluster, as the author of a log knows it. */
export interface LoggedMember {
  readonly id: string;
  readonly peerUrls: readonly string[];
  /** Known only from a refused join. Empty for a member that has not started. */
  readonly name?: string;
  readonly isLearner?: boolean;
  /** Whether it was added while the author served, and has not connected since. */
  readonly isAwaited?: boolean;
  /** When it connected to the author, if it has not disconnected since. */
  readonly connectedAt?: number | undefined;
}

/** A member's name, URLs, directory and initial cluster, by the names of their flags. */
export type LoggedSettings = Readonly<Partial<Record<string, string>>>;

/**
 * What the log of one member says. Unless stated otherwise, that is about its last run. If the log
 * ends just after a start, and the run before has failed, it is about that one.
 */
export interface LogFacts {
  /** The newest file, or `-`. */
  readonly source: string;
  /** Always true. Readers of bundles expect it. */
  readonly isOfEtcd: boolean;
  /** Set if no line is surely etcd's. Such a log can show a problem, but not that all is well. */
  readonly isFragment?: boolean | undefined;
  /** The period of the whole log. */
  readonly firstTime?: number | undefined;
  readonly lastTime?: number | undefined;
  /** The pod, container or host that is named before each line. */
  readonly origin?: string | undefined;
  readonly memberId?: string | undefined;
  readonly clusterId?: string | undefined;
  readonly name?: string | undefined;
  readonly version?: string | undefined;
  readonly clusterVersion?: string | undefined;
  readonly settings: LoggedSettings;
  /** With the author. Complete only if the log has the start of a run. */
  readonly members: readonly LoggedMember[];
  readonly run: LogRun;
  /** The latest runs, oldest first. */
  readonly runs: readonly LogRun[];
  /** The cluster and the directory with which the member last served before that run. */
  readonly former?:
    | { readonly clusterId: string | undefined; readonly directory: string | undefined }
    | undefined;
  /** The trouble that no later line shows to be over, the newest last. */
  readonly events: readonly LogEvent[];
  /** Those since the member last became ready, found a leader or connected to a peer. */
  readonly warnings?: Warnings | undefined;
  readonly unexplained?: readonly UnexplainedError[];
  /** The error that has ended the latest of the earlier runs. Its count is that of such runs. */
  readonly earlierFailure?: LogEvent | undefined;
  readonly waitForMember?: WaitForMember | undefined;
  /** Those of all runs. */
  readonly rejections?: readonly Rejections[];
  /** The last sign of each alarm that the log does not show to be disarmed. */
  readonly alarms: Readonly<Partial<Record<'NOSPACE' | 'CORRUPT', LogEvent>>>;
}
