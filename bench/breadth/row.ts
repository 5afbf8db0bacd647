/**
 * One measured use of etcdkit. Its commands are for bash, and run beside the files of `data-set.ts`
 * and an empty directory `out`. They can use these variables:
 *
 * - `$CLUSTER`: a real etcd with the data, and the default endpoint
 * - `$EMPTY`: a new etcd without keys
 * - `$MID`, `$LAST`: the revisions of `old.db` and `new.db`
 */
export interface Row {
  /** Begins with `etcdkit`, or with `library` for a call of `library-call.ts`. */
  readonly command: string;
  /** Default: the command. */
  readonly title?: string;
  /** The best way to do the same without etcdkit. */
  readonly peer?: string;
  /** Whether the peer must first restore the snapshot and start etcd, which adds to its cost. */
  readonly isRestoredForPeer?: boolean;
  /** Prepares the command and the peer, and is not measured. */
  readonly before?: string;
  /** The exit codes that are answers, if the command has printed one. 0 always is. */
  readonly answers?: readonly number[];
  /** The command does not end by itself, and is stopped once it has printed this. */
  readonly until?: string;
  /** The command is `ui`, and is stopped once it has answered these routes of its API. */
  readonly routes?: readonly string[];
  /** Whether `$EMPTY` is the default endpoint. */
  readonly isOnEmpty?: boolean;
  /** Whether `$CLUSTER` is of no use for other rows afterwards. */
  readonly spoils?: boolean;
  /** Whether only the shape `mixed` has what the command asks for. */
  readonly needsKubernetes?: boolean;
}

export type Traits = Omit<Row, 'command'>;

export function row(args: string, traits: Traits = {}): Row {
  return { command: `etcdkit ${args}`, ...traits };
}

/** Returns a row for a command that etcdctl has too. */
export function likeEtcdctl(args: string, traits: Traits = {}): Row {
  return row(args, { peer: `etcdctl ${args}`, ...traits });
}

/** Returns a row for a command that etcdutl has too. */
export function likeEtcdutl(args: string, traits: Traits = {}): Row {
  return row(args, { peer: `etcdutl ${args}`, ...traits });
}

export function titleOf({ title, command }: Row): string {
  return title ?? command.replace(/^etcdkit /, '');
}

/** The traits of a comparison, which exits with 1 if it finds a difference. */
export const DIFFERS: Traits = { answers: [1] };
/** The traits of an examination, which exits with 1 if it finds a problem. */
export const JUDGES: Traits = { answers: [1] };
export const KUBERNETES: Traits = { needsKubernetes: true };
