/**
 * Where etcd 3.4 to 3.7 judge the value of a setting otherwise than this server, which is lenient so
 * that it can take over a member of any of them. `test/interop/doctor-flags.test.ts` compares the
 * result with the real releases.
 */

import { errorMessage } from '../../base/errors.js';
import { readGoBool } from '../../base/go-numbers.js';
import { opensslCiphers } from '../../protocol/tls/server/cipher-suites.js';
import { successorOf } from './retired-flags.js';

/** The settings in force, by the names of their flags. */
type Values = ReadonlyMap<string, string>;

interface ReleaseRefusal {
  /** The flag to change. */
  readonly name: string;
  readonly text: string;
  /** Whether another setting does its job, so that it only needs to be removed. */
  readonly isRedundant?: boolean;
}

const GATES_SINCE_3_7 = /\b(FastLeaseKeepAlive|PriorityRequest)\b/;

/** Returns the values that a setting takes in a release, if that differs between releases. */
function choicesOf(name: string, minor: number, isInFile: boolean): readonly string[] | undefined {
  if (name === 'logger') return minor < 5 ? ['capnslog', 'zap'] : ['zap'];
  if (name === 'proxy') return ['off', 'readonly', 'on'];
  // etcd checks the others only in flags and variables.
  if (isInFile) return undefined;
  if (name === 'discovery-fallback') return minor < 6 ? ['exit', 'proxy'] : ['exit'];
  if (name !== 'v2-deprecation') return undefined;
  const stages = ['write-only', 'write-only-skip-check', 'write-only-drop-data', 'gone'];
  return minor < 6 ? ['not-yet', ...stages] : stages;
}

function faultOfValue(name: string, value: string, minor: number): string | undefined {
  if (name === 'log-level' && value === 'warning' && minor < 7) {
    return `etcd 3.${minor} calls that --log-level "warn"`;
  }
  if (/^proxy-/.test(name) && !/^\d+$/.test(value))
    return `--${name} takes a number of milliseconds`;
  if (name === 'auth-token' && !/^(simple|jwt|)(,[^,=]*=[^,=]*)*$/.test(value)) {
    return '--auth-token takes "simple" or "jwt", and then options as ",NAME=VALUE"';
  }
  try {
    if (name === 'cipher-suites') opensslCiphers(value.split(','));
    return undefined;
  } catch (error) {
    return errorMessage(error);
  }
}

/**
 * Returns what etcd 3.`minor` refuses, although this server's parser of settings accepts it.
 * @param isInFile whether the settings are those of a configuration file
 */
export function refusalsOfRelease(
  values: Values,
  minor: number,
  isInFile: boolean,
): ReleaseRefusal[] {
  return [...values].flatMap(([name, value]): ReleaseRefusal[] => {
    if (value === '') return [];
    const choices = choicesOf(name, minor, isInFile);
    if (choices !== undefined && !choices.includes(value)) {
      return [{ name, text: `etcd 3.${minor} takes only ${choices.join(', ')} for --${name}` }];
    }
    const fault = faultOfValue(name, value, minor);
    if (fault !== undefined) return [{ name, text: fault }];
    if (
      name === 'enable-v2' &&
      readGoBool(value) &&
      /^(write|gone)/.test(values.get('v2-deprecation') ?? '')
    ) {
      return [{ name, text: '--enable-v2 and --v2-deprecation are mutually exclusive' }];
    }
    return minor === 6 ? refusalsOfTransition(name, value, values) : [];
  });
}

/** etcd 3.6 has both the experimental flags and their successors, but takes only one of each pair. */
function refusalsOfTransition(name: string, value: string, values: Values): ReleaseRefusal[] {
  const newGate = name === 'feature-gates' ? GATES_SINCE_3_7.exec(value)?.[0] : undefined;
  if (newGate !== undefined) return [{ name, text: `etcd 3.6 has no feature gate ${newGate}` }];
  const successor = successorOf(name, value);
  const given = successor && values.get(successor.name);
  if (successor === undefined || given === undefined) return [];
  const gate = successor.name === 'feature-gates' ? successor.value.split('=')[0] : undefined;
  if (gate !== undefined && !given.includes(gate)) return [];
  const other = gate === undefined ? `--${successor.name}` : `the feature gate ${gate}`;
  const text = `etcd 3.6 refuses --${name} together with its successor, ${other}`;
  return [{ name, text, isRedundant: true }];
}

/**
 * Says whether etcd 3.`minor` reads a flag from the main part of its configuration file. Returns
 * undefined if it does so whenever it has the flag.
 */
export function hasFileKey(name: string, minor: number): boolean | undefined {
  // The v2 proxy has a parser of its own.
  if (name.startsWith('proxy')) return false;
  if (name === 'experimental-snapshot-catchup-entries') return false;
  if (name === 'experimental-snapshot-catch-up-entries') return minor === 5 || minor === 6;
  if (name === 'experimental-peer-skip-client-san-verification') return minor === 6;
  return minor === 4 && name.includes('-cert-allowed-') ? false : undefined;
}
