import { unknownOptions } from '../base/unknown-options.js';

const SERVER_OPTIONS = ['etcd', 'flags', 'logger', 'port', 'tls', 'auth', 'storage'];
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
 * Refuses the mistakes that TypeScript would have caught. A test could otherwise pass on another
 * server than its author has asked for.
 * @throws TypeError
 */
export function checkOptions(caller: keyof typeof OPTIONS, options: unknown): void {
  if (typeof options !== 'object' || options === null)
    throw new TypeError(`${caller} takes an object with options, not ${String(options)}`);
  const { etcd, flags, port, members, storage, tls, auth } = options as Record<string, unknown>;
  const [unknown] = unknownOptions(`${caller} has no option`, options, OPTIONS[caller], ADVICE);
  if (unknown !== undefined) throw new TypeError(unknown);
  if (typeof storage === 'object' && typeof Object(storage).directory !== 'string')
    throw new TypeError(`"storage" of ${caller} names no directory; ${DIRECTORY}`);
  if (etcd !== undefined && typeof etcd !== 'string')
    throw new TypeError(`"etcd" of ${caller} is the path or the name of a program`);
  if (flags && !Array.isArray(flags))
    throw new TypeError(`"flags" of ${caller} is a list, such as ['--max-txn-ops=1024']`);
  for (const [name, value] of Object.entries(
    caller === 'startCluster' ? { port, members } : { port },
  )) {
    if (typeof value === 'string')
      throw new TypeError(`"${name}" of ${caller} is a number, not text`);
  }
  if (typeof storage === 'string' && !['memory', 'disk'].includes(storage))
    throw new TypeError(`"storage" of ${caller} is 'memory' or 'disk'; ${DIRECTORY}`);
  for (const [name, value] of Object.entries({ tls, auth })) {
    if (value && value !== true)
      throw new TypeError(
        `"${name}" of ${caller} is true or false; the result has what a client needs`,
      );
  }
}
