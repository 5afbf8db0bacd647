import type { Difference } from './allowed-differences.js';
import type { Step } from './steps.js';

/**
 * A command line of etcdctl with its input and expected differences. It is run by three pairs of
 * client and server: the real etcdctl with a real server, which is the reference; the real etcdctl
 * with our server; and our etcdctl with a real server. All outcomes must be equal, except for the
 * differences listed here.
 */
export interface Invocation {
  /** The title of the test; must be unique. */
  readonly name: string;
  /** Steps that prepare the empty server. */
  readonly setup?: readonly Step[];
  /**
   * The command line. Placeholders are replaced in the command line, in stdin and in environment
   * variables. `{rev}` is the revision after the setup, and `{rev-1}` and the like are relative to
   * that revision. `{endpoint}` is the server's address. `{learner}` is the id of the learner that
   * the setup added. `{refusing}` is an address that refuses connections, and `{refusing3}` and the
   * like are further such addresses. `--endpoints` is added unless the flag or its variable is
   * given.
   */
  readonly argv: readonly string[];
  /**
   * The contents of stdin. Stdin stays open if the program can be ended only by `endWhen`. Default:
   * empty.
   */
  readonly stdin?: string | Buffer;
  /** Environment variables in addition to PATH. */
  readonly environment?: Readonly<Record<string, string>>;
  /**
   * Steps that run while the program is running: as soon as its output matches `when`, or at once
   * if there is no `when`.
   */
  readonly meanwhile?: {
    readonly when?: RegExp;
    readonly steps: readonly Step[];
    /** If set, the signal `endWith` is sent after the steps. */
    readonly thenEnd?: true;
  };
  /** For a program that does not end by itself: `endWith` is sent as soon as the output matches. */
  readonly endWhen?: RegExp;
  /** The signal to send. Default: SIGINT. */
  readonly endWith?: NodeJS.Signals;
  /** Parts of the output that differ between runs, besides the endpoint and log lines. */
  readonly varies?: readonly Variation[];
  /** Known differences between our server and the real one. */
  readonly server?: readonly Difference[];
  /** Known differences between our etcdctl and the real one. */
  readonly program?: readonly Difference[];
}

/** Kinds of output that differ between runs. */
export type Variation =
  | 'durations'
  | 'sizes'
  | 'raft-indexes'
  | 'hashes'
  | 'lease-ids'
  | 'member-ids'
  | 'revisions'
  | 'ttl'
  | 'addresses'
  | 'widths'
  | 'order'
  | 'versions'
  | 'contenders'
  | 'progress'
  | 'verdict';

type Extras = Omit<Partial<Invocation>, 'argv'>;

/**
 * Creates an invocation. A command line given as a string is split at its spaces. The command line
 * is also the title, unless `extras` has a `name`.
 */
export function run(commandLine: string | readonly string[], extras: Extras = {}): Invocation {
  const argv = typeof commandLine === 'string' ? commandLine.split(' ') : commandLine;
  const quoted = argv.map((word) => (/^[\w./:=,{}@-]+$/.test(word) ? word : JSON.stringify(word)));
  return { name: quoted.join(' '), argv, ...extras };
}
