/**
 * Decides how `doctor` connects to a cluster. Other commands fail if their connection flags are of
 * no use. The doctor is run exactly when something is broken, so it also derives the endpoint and
 * the certificates from a member's settings.
 */

import type { ExaminationOptions } from '../../tools/doctor/examination/run-examination.js';
import {
  type GuessedEndpoint,
  guessedEndpoints,
  ownConnection,
} from '../../tools/doctor/own-connection.js';
import type { SettingsFacts } from '../../tools/doctor/start-facts.js';
import type { Session } from '../connection/session.js';
import { targetFlags } from '../connection/target-flags.js';
import type { Terminal } from '../terminal/terminal.js';

/** The flags that take the connection from the manifest of a static pod. */
const POD_FLAGS = ['kubeadm', 'static-pod'];
const DISCOVERY_FLAGS = ['discovery-srv', 'discovery-srv-name'];

interface CommandLine {
  readonly flags: object;
  /** The names of the flags that the user gave. */
  readonly given: ReadonlySet<string>;
}

/** An open session, and how it came about. */
export interface DoctorConnection {
  readonly session: Session;
  /** The names of the flags that the user gave, or that were derived from settings. */
  readonly flagNames: ReadonlySet<string>;
  readonly guesses: readonly GuessedEndpoint[];
}

/** Runs `work` with a session for these arguments, and closes the session afterwards. */
type OpenSession<Input> = (
  input: Input,
  work: (session: Session) => Promise<void>,
) => Promise<void>;

/**
 * Opens the doctor's session, and runs `work` with it.
 * - Without the settings of any member, or with `--context`, the flags alone say how to connect.
 * - With `--kubeadm` or `--static-pod`, the session is first opened as every other command opens
 *   it. That fails if a certificate that the manifest names is missing, which may be the very cause
 *   of the outage.
 * - After such a failure, and with `--settings`, the members' settings fill in the flags that the
 *   user has not given.
 */
export async function withDoctorConnection<Input extends CommandLine>(
  input: Input,
  settings: readonly SettingsFacts[],
  openSession: OpenSession<Input>,
  work: (connection: DoctorConnection) => Promise<void>,
): Promise<void> {
  const hasPod = POD_FLAGS.some((name) => input.given.has(name));
  if (settings.length === 0 || hasPod || input.given.has('context')) {
    let hasOpened = false;
    try {
      return await openSession(input, (session) => {
        hasOpened = true;
        return work({ session, flagNames: input.given, guesses: [] });
      });
    } catch (error) {
      const mayUseSettings = !hasOpened && hasPod && settings.length > 0;
      if (!mayUseSettings) throw error;
    }
  }
  const derived = Object.entries(ownConnection(settings)).filter(
    ([name]) => !input.given.has(name),
  );
  const given = new Set([...input.given].filter((name) => !POD_FLAGS.includes(name)));
  const flags = {
    ...input.flags,
    kubeadm: false,
    'static-pod': '',
    ...Object.fromEntries(derived),
  };
  const flagNames = new Set([...given, ...derived.map(([name]) => name)]);
  const guesses = given.has('endpoints') ? [] : guessedEndpoints(settings);
  await openSession({ ...input, flags, given }, (session) => work({ session, flagNames, guesses }));
}

/**
 * Returns the options with which the examination, and the commands in its advice, reach members.
 * The backups are those that the session's context names.
 * @param reaching the session for the examined addresses, if they are not the connection's own
 */
export function connectionOptions(
  { session, flagNames, guesses }: DoctorConnection,
  metricsUrls: readonly string[],
  { environment }: Terminal,
  reaching: Session = session,
): Pick<ExaminationOptions, 'connectionFlags' | 'access' | 'guesses' | 'backups'> {
  const backups = session.context?.backups;
  // Each command in the advice gets its own `--endpoints`, with the members that answer.
  // Discovery would replace them, and is kept only if certificates are checked against its domain.
  const addresses = ['endpoints', ...(session.flags['insecure-discovery'] ? DISCOVERY_FLAGS : [])];
  const isAddress = (word: string): boolean =>
    addresses.some((name) => word.startsWith(`--${name}=`));
  // The variables may be of another cluster than an address that was given as an argument.
  const shell = reaching === session ? environment : {};
  const flags = targetFlags({ flags: session.values, given: flagNames }, shell);
  return {
    connectionFlags: flags.filter((word) => !isAddress(word)),
    guesses,
    backups: Array.isArray(backups) ? backups : [],
    access: {
      connect: (endpoint) => reaching.client([endpoint]),
      callOptions: () => session.deadline(),
      // Other commands wait for a connection until their deadline, so the doctor must not give up
      // earlier on a server that they can use.
      connectMillis: Math.max(session.flags['dial-timeout'], session.flags['command-timeout']),
      tls: reaching.tls,
      hasLogin: session.flags.user !== '' || session.flags['auth-jwt-token'] !== '',
      withholdsLogin: (endpoints) => session.withholdsLogin(endpoints),
      metricsUrls,
      environment,
    },
  };
}
