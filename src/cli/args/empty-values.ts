import { CommandFailure, ExitCode } from '../exit.js';
import type { ParsedArguments } from './flag-set.js';
import type { Flags } from './flags.js';

/**
 * A script whose variable is not set passes an empty value. A command would take it for "off", "the
 * default", "all keys" or "the current directory". So every flag that a command declares refuses an
 * empty value, and so does every argument of etcdkit's own commands. This file lists the exceptions.
 * Global flags are etcdctl's, and behave as they do there.
 */

/** The flags that etcd's tools have, too. In the commands of those tools they may be empty. */
const ETCD_FLAGS = `
  addr advertise-client-url cacert cert cert-file client-crl-file consistency data-dir dest-cacert
  dest-cert dest-key dest-password dest-prefix dest-user discovery-srv discovery-srv-name
  download-ver endpoints entry-type experimental-leasing-prefix fields format format-value
  initial-advertise-peer-urls initial-cluster initial-cluster-token key key-file lease listen-addr
  listen-cipher-suites load metrics-addr name namespace new-user-password order output parse-format
  peer-urls prefix resolver-prefix sort-by start-snap stream-decoder target-version tls-max-version
  tls-min-version trusted-ca-file wal-dir`;

/** The commands in which `--prefix ""` stands for all keys, as it does in `get`. */
const WITH_EMPTY_PREFIX = ['backup restore', 'data du', 'diff', 'top', 'wal follow', 'wal grep'];

/** Our commands that etcdctl offers, too. */
const OWN_IN_ETCDCTL = ['auth can-i', 'batch'];

const HINT = 'if the value comes from a variable, check that it is set';

/** What the check needs to know about a command. */
export interface CommandDeclaration {
  readonly usage: string;
  readonly programs: readonly string[];
  readonly flags: Flags;
}

/** @throws CommandFailure if a flag or an argument is empty where that has no meaning */
export function refuseEmptyValues(
  command: CommandDeclaration,
  input: ParsedArguments<Flags>,
): void {
  if (input.givenEmpty.size === 0 && !input.positionals.includes('')) return;
  const words = command.usage.replace(/ [^a-z].*/, '');
  const isOwn =
    command.programs.every((program) => program === 'etcdkit') || OWN_IN_ETCDCTL.includes(words);
  for (const name of input.givenEmpty) {
    const mayBeEmpty = isOwn
      ? name === 'prefix' && WITH_EMPTY_PREFIX.includes(words)
      : ETCD_FLAGS.split(/\s+/).includes(name);
    if (mayBeEmpty || !Object.hasOwn(command.flags, name)) continue;
    const what =
      command.flags[name]?.kind === 'strings' ? 'be empty or have an empty item' : 'be empty';
    throw refusal(`--${name} must not ${what}`, HINT);
  }
  if (!isOwn) return;
  for (const [index, argument] of input.positionals.entries()) {
    if (argument !== '' || takesEmptyArgument(words, index)) continue;
    throw refusal(`argument ${index + 1} of ${words} must not be empty`, HINT);
  }
  const { overwrite, 'from-key': fromKey } = input.flags;
  const isAll = input.positionals.length === 1 && input.positionals[0] === '';
  if (words === 'undelete' && isAll && overwrite && !fromKey) {
    const hint = `${HINT}; to overwrite all keys, add --from-key`;
    throw refusal('the prefix must not be empty with --overwrite', hint);
  }
}

/** Keys may be empty, and so may the arguments of the program that `exec` runs. */
function takesEmptyArgument(words: string, index: number): boolean {
  if (words === 'exec') return index > 0;
  if (words === 'auth can-i') return index > 1;
  return index === 0 && (words === 'history' || words === 'undelete');
}

function refusal(message: string, hint: string): CommandFailure {
  return new CommandFailure(ExitCode.BadArguments, message, { hint });
}
