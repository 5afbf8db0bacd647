/*
 * The JSON that the server of `etcdkit ui` (the folder above) sends to its page in the browser.
 * Both sides import these types.
 *
 * Keys and prefixes have one character for each byte (Latin-1), because a key need not be UTF-8.
 * Times are in milliseconds since 1970. A gap is a range of revisions whose single changes no
 * source has, so that only the net difference across it is known.
 */

/** The answer of each path below `api/`. */
export interface Answers {
  readonly overview: Overview;
  readonly activity: Activity;
  readonly changes: ChangeList;
  readonly actions: ActionList;
  readonly change: ChangeDetail;
  readonly point: Point;
  readonly level: Level;
  readonly deleted: DeletedKeys;
  readonly search: SearchResult;
  readonly value: KeyState;
  readonly history: KeyHistory;
  readonly space: Space;
  readonly health: Health;
}

/** The answer to a request that failed. */
export interface Failure {
  readonly message: string;
  readonly hint?: string | undefined;
}

/** The facts about the source that every view needs. The page polls for them. */
export interface Overview {
  readonly name: string;
  /** Server logs have no keys, so with `logs` only `overview` and `health` are answered. */
  readonly kind: 'cluster' | 'file' | 'backup' | 'directory' | 'logs';
  /** Only the keys with this prefix are shown. */
  readonly prefix: string;
  readonly separator: string;
  readonly showsSecrets: boolean;
  /**
   * A counter that rises when the source's history is replaced, as by a restore. The same revisions
   * may then stand for other changes.
   */
  readonly history: number;
  /** A text that changes with the sizes of a cluster's databases, which a defrag changes too. */
  readonly storage: string;
  /**
   * A text that changes when a cluster is to be examined again: with its members, its leader and
   * its alarms, and every few minutes.
   */
  readonly condition: string;
  /** Undefined if the keys cannot be read now. */
  readonly revisions: { readonly current: number; readonly compacted: number } | undefined;
  /**
   * Whether changes that the source has lost to a compaction may still be found in backups or in a
   * log, which the server opens only when older revisions are asked for.
   */
  readonly mayHaveOlder: boolean;
  readonly failure: Failure | undefined;
  readonly damage: readonly string[];
  /**
   * Messages that say why the shown data may be incomplete, such as a backup that cannot be used.
   */
  readonly missing: readonly string[];
  readonly notices: readonly string[];
  /** The fraction of a file that has been read; undefined if none is being read. */
  readonly progress: number | undefined;
  /**
   * A counter that rises whenever the server has learned the times of more revisions. The views
   * then fetch their data again.
   */
  readonly timesVersion: number;
  /** Whether a time can stand for a revision. Undefined until the times have been read. */
  readonly hasTimes?: boolean | undefined;
}

/**
 * When a revision was written. etcd stores no times, so only an earliest and a latest possible time
 * are known. A bound is undefined if there is no evidence for it.
 */
export interface Time {
  readonly notBefore: number | undefined;
  readonly notAfter: number | undefined;
  readonly isExact: boolean;
  /** Whether another recorded time contradicts it. */
  readonly isDoubtful?: boolean | undefined;
}

/** A range of revisions. Both ends are included. */
export interface Span {
  readonly from: number;
  readonly to: number;
}

/** The data of the timeline: the numbers of changes in columns of equal width, by prefix. */
export interface Activity extends Span {
  /** Whether the requested span has too many changes, so that only its later part is included. */
  readonly isCut: boolean;
  /** The first column begins at `start`, and each is `step` wide. */
  readonly axis: {
    readonly unit: 'time' | 'revision';
    readonly start: number;
    readonly step: number;
  };
  /** The revisions in each column; null for a column without changes. */
  readonly columns: readonly (Span | null)[];
  readonly lanes: readonly Lane[];
  /** Revisions of which only the net difference is known, with their first and last column. */
  readonly gaps: readonly (Span & { readonly columns: readonly [number, number] })[];
  /** One line for each restore of the cluster in these revisions. */
  readonly restores: readonly string[];
  /** Kubernetes namespaces that have changes, as suggestions for the filter. It need not be all. */
  readonly namespaces: readonly string[];
  /** Where the times come from. Empty if there are none; undefined while they are read. */
  readonly evidence: readonly string[] | undefined;
  /**
   * Kubernetes' status updates are normally left out of the counts, which requires decoding each
   * change. If there were too many changes for that, this is the revision before which the counts
   * still include the status updates.
   */
  readonly countsStatusesBefore: number | undefined;
  /** Whether the time of some change is not known to a second. */
  readonly isEstimate: boolean;
}

/** One row of the timeline chart: the changes of a prefix, counted for each column. */
export interface Lane {
  /** Undefined for all prefixes that have no lane of their own. */
  readonly prefix: string | undefined;
  readonly writes: readonly number[];
  readonly deletions: readonly number[];
}

export interface Change {
  readonly revision: number;
  readonly key: string;
  readonly action: 'created' | 'changed' | 'deleted';
  readonly time: Time;
  /** Set for the net difference across a gap. */
  readonly gap?: Span | undefined;
  readonly user: string | undefined;
  /** The client that made the change according to the object's `managedFields`, such as `helm`. */
  readonly manager: string | undefined;
  /** Of long values, the part that differs. The values are escaped for display. */
  readonly fields: readonly {
    readonly path: string;
    readonly before: string | undefined;
    readonly after: string | undefined;
  }[];
  /** The number of further changed fields, which are not in `fields`. */
  readonly moreFields: number;
  /** The value that was written or deleted, and the lease or the cause, escaped for display. */
  readonly facts: readonly string[];
}

export interface ChangeList {
  /** Newest first. */
  readonly changes: readonly Change[];
  /**
   * The routine changes that were left out of the list, such as heartbeats, counted by category.
   */
  readonly folded: readonly { readonly name: string; readonly count: number }[];
  /**
   * The value of the parameter `before` that fetches the next, older page of the list. Undefined if
   * there are no older changes.
   */
  readonly next: string | undefined;
  /** Whether the span includes a gap, so that the list may lack changes. */
  readonly hasGap: boolean;
  /** The command that takes back all changes of the span. */
  readonly takeBack?: TakeBack | undefined;
}

export interface ActionList {
  /** Newest first. */
  readonly actions: readonly ShownAction[];
  readonly hasMore: boolean;
}

/** Changes that a person or a tool seems to have made together, such as one `helm upgrade`. */
export interface ShownAction {
  readonly title: string;
  readonly user: string | undefined;
  /** The revision of the first change of the action. */
  readonly revision: number;
  readonly time: Time;
  readonly changes: readonly {
    readonly key: string;
    readonly revision: number;
    readonly effect: Change['action'];
    /** Unlike keys, `name` and `fields` are already escaped for display. */
    readonly name: string;
    readonly fields: string;
  }[];
  readonly moreChanges: number;
  readonly isTakenBack: boolean;
  readonly takeBack: TakeBack;
}

export interface TakeBack {
  /**
   * The command that takes something back. Undefined if there is none, and `text` then says why.
   */
  readonly command: string | undefined;
  readonly text: string;
}

export interface ChangeDetail {
  readonly change: Change;
  /** The lines of a unified diff. */
  readonly diff: readonly string[];
  readonly notes: readonly string[];
  readonly takeBack: TakeBack;
}

/** The revision that a user means by a number or a time. */
export interface Point {
  readonly revision: number;
  /**
   * Times of revisions are often estimates. If the user gave a time, any revision from `revision`
   * up to this one may have been the current one then.
   */
  readonly latest: number;
  readonly time: Time;
}

export interface LevelEntry {
  /** A key, or a prefix that ends with the separator. */
  readonly name: string;
  readonly isDirectory: boolean;
  readonly keys: number;
  readonly bytes: number;
  readonly isEstimate: boolean;
}

/** One page of the keys and prefixes directly below a prefix, like the listing of a directory. */
export interface Level {
  readonly revision: number;
  readonly entries: readonly LevelEntry[];
  readonly next: string | undefined;
}

/** The deleted keys below a prefix, which the tree shows among the existing ones. */
export interface DeletedKeys {
  /** The first revision whose deletions were read. */
  readonly since: number;
  readonly entries: readonly Pick<LevelEntry, 'name' | 'isDirectory' | 'keys'>[];
  /** The number of entries that were left out. */
  readonly more: number;
}

export interface SearchResult {
  readonly matches: readonly {
    readonly key: string;
    readonly revision: number;
    readonly lines: readonly string[];
  }[];
  readonly hasMore: boolean;
  /** Messages that say which parts of the source were not searched. */
  readonly notes: readonly string[];
}

export interface KeyState {
  /** Undefined if the key does not exist at the revision. */
  readonly value:
    | {
        readonly text: string;
        readonly notes: readonly string[];
        /**
         * Whether the value is an object with `managedFields`, which `text` includes only on
         * request.
         */
        readonly hasBookkeeping: boolean;
        readonly bytes: number;
        readonly version: number;
        readonly createRevision: number;
        readonly modRevision: number;
        readonly lease: string | undefined;
      }
    | undefined;
}

export interface KeyHistory {
  /** Newest first. */
  readonly changes: readonly Change[];
  /** The number of older changes that were left out. */
  readonly more: number;
  readonly compacted: number;
  /** Set if the revisions before this one were not read. */
  readonly since: number | undefined;
  readonly gaps: readonly (Span & { readonly hasDeletion: boolean })[];
}

/** The bytes of a key or a prefix. */
export interface Usage {
  readonly name: string;
  readonly isDirectory: boolean;
  readonly keys: number;
  readonly live: number;
  /** The bytes of replaced and deleted values; undefined if only current values were measured. */
  readonly history: number | undefined;
  readonly isEstimate: boolean;
  /** Whether this is the sum of the keys below `name` that have no entry of their own. */
  readonly isRest?: boolean;
  readonly children?: readonly Usage[];
}

/** An answer that the server keeps, because it may be dear. */
export interface Kept {
  /** How long before the request it was measured; 0 if it was measured for it. */
  readonly ageMillis: number;
  /** Whether the source has changed since. */
  readonly isOutdated: boolean;
}

export interface Space extends Kept {
  readonly revision: number;
  /** Largest first. */
  readonly entries: readonly Usage[];
  /** Undefined unless a database file was measured. */
  readonly file:
    | { readonly bytes: number; readonly usedBytes: number; readonly compactedBytes: number }
    | undefined;
  readonly notes: readonly string[];
  /** Whether the history could not be measured. A note says why. */
  readonly hasFailed?: boolean;
}

export interface Member {
  readonly id: string;
  readonly name: string;
  readonly state: string;
  readonly isTroubled: boolean;
  readonly urls: readonly string[];
  readonly status?:
    | {
        readonly version: string;
        readonly revision: number;
        readonly databaseBytes: number;
        readonly usedBytes: number;
      }
    | undefined;
}

export interface Finding {
  readonly title: string;
  readonly evidence: readonly string[];
  readonly next: readonly {
    readonly text: string;
    readonly command?: string | undefined;
    /** A rule to paste into the server's limits file. */
    readonly rule?: string | undefined;
  }[];
}

export interface ShownIncident extends Finding {
  readonly start: number;
  readonly end: number;
  /** False if it happened at some unknown time between the two. */
  readonly isTimed: boolean;
  readonly state: 'ongoing' | 'over' | 'unknown';
  /** The parts of the finding: each cause by itself, and what else was seen. */
  readonly causes: readonly Finding[];
  readonly effects: readonly string[];
  readonly plot: SignalPlot;
  /** The slow requests by shape, the costliest first. */
  readonly requests: readonly {
    readonly description: string;
    readonly isLarge: boolean;
    readonly count: number;
    readonly total: string;
    readonly longest: string;
  }[];
}

/** The signals that changed during an incident, latency and other symptoms first. */
interface SignalPlot {
  readonly start: number;
  readonly end: number;
  readonly rows: readonly {
    readonly label: string;
    readonly member: string;
    readonly isSymptom: boolean;
    /** Empty if the time before was not measured. */
    readonly before: string;
    readonly during: string;
    readonly peak: string;
    /** For equal parts of the period; null where nothing was measured. */
    readonly points: readonly (number | null)[];
  }[];
}

export interface Mark {
  readonly kind: 'election' | 'start' | 'defragmentation' | 'snapshot';
  readonly time: number;
}

/** The slow requests of each member in equal parts of a period. */
export interface SlowRequests {
  readonly start: number;
  readonly end: number;
  readonly lanes: readonly {
    readonly name: string;
    readonly counts: readonly number[];
    readonly marks: readonly Mark[];
  }[];
}

export interface Health {
  /** When the members' hashes were compared, if that was in an earlier examination. */
  readonly hashedAt?: number;
  /** Undefined unless a member answers. */
  readonly checks?: readonly {
    readonly name: string;
    readonly state: 'ok' | 'failed' | 'not-checked' | 'not-applicable';
    readonly detail: string;
  }[];
  /** The recoverable period and the last drill, if the context names backups. */
  readonly backups?: readonly string[];
  /** The worst first. */
  readonly incidents?: readonly ShownIncident[];
  /** Undefined without server logs and Prometheus. */
  readonly slowRequests?: SlowRequests | undefined;
  readonly members: readonly Member[];
  readonly findings: readonly Finding[];
  /**
   * Sentences for the user: that all is well if there are no findings, and what was not examined.
   */
  readonly notes: readonly string[];
}
