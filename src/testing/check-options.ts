import { unknownOptions } from '../base/unknown-options.js';

const SERVER_OPTIONS = ['flags', 'logger', 'port', 'tls', 'auth', 'storage'];
const OPTIONS = {
  startEtcd: [...SERVER_OPTIONS, 'snapshot'],
  useEtcd: [...SERVER_OPTIONS, 'snapshot'],
  startCluster: [...SERVER_OPTIONS, 'snapshot', 'members'],
};

const DIRECTORY = "a directory is given as storage: { directory: 'PATH' }";
const SEED =
  'a snapshot is given as "snapshot"; other files need "etcdkit exec --seed", or writes by the test';
const ADVICE = {
  members: 'it starts one member, and startCluster({ members }) starts several',
  seed: SEED,
  dataDir: DIRECTORY,
  directory: DIRECTORY,
  serverFlags: 'did you mean "flags"?',
  args: 'did you mean "flags"?',
};

/**
 * Names the mistakes that TypeScript would have caught. Options with which a server can start get a
 * warning of the process.
 * @throws TypeError if no server could start with them
 */
export function checkOptions(caller: keyof typeof OPTIONS, options: unknown): void {
  if (typeof options !== 'object' || options === null) {
    process.emitWarning(`etcdkit: ${caller} takes an object with options, not ${String(options)}`);
    return;
  }
  const { seed, flags, port, members, storage, tls, auth } = options as Record<string, unknown>;
  if (seed !== undefined && typeof seed !== 'function')
    throw new TypeError(`${caller} has no option "seed"; ${SEED}`);
  if (typeof storage === 'object' && typeof Object(storage).directory !== 'string')
    throw new TypeError(`"storage" of ${caller} names no directory; ${DIRECTORY}`);
  if (flags && !Array.isArray(flags))
    throw new TypeError(`"flags" of ${caller} is a list, such as ['--max-txn-ops=1024']`);
  for (const [name, value] of Object.entries(
    caller === 'startCluster' ? { port, members } : { port },
  )) {
    if (typeof value === 'string')
      throw new TypeError(`"${name}" of ${caller} is a number, not text`);
  }
  const warnings = unknownOptions(`${caller} has no option`, options, OPTIONS[caller], ADVICE);
  if (typeof storage === 'string' && !['memory', 'disk'].includes(storage))
    warnings.push(`"storage" of ${caller} is taken as 'disk', not '${storage}'; ${DIRECTORY}`);
  for (const [name, value] of Object.entries({ tls, auth })) {
    if (value && value !== true)
      warnings.push(`"${name}" of ${caller} is taken as true; the result has what a client needs`);
  }
  for (const text of warnings) process.emitWarning(`etcdkit: ${text}`);
}
