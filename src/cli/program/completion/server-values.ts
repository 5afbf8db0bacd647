/** Completes the arguments that only the cluster knows: keys, members, leases, users and roles. */

import { Readable } from 'node:stream';
import { argumentBytes, argumentText } from '../../../base/argument-bytes.js';
import type { Flags } from '../../../base/flags/declaration.js';
import { FROM_KEY_END, prefixEnd } from '../../../base/key-range.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import type { Client } from '../../../client/client.js';
import { parseArguments } from '../../args/flag-set.js';
import { PROGRAMS, type ProgramName } from '../../catalog/programs.js';
import { Session } from '../../connection/session.js';
import type { Terminal } from '../../terminal/terminal.js';
import type { Candidate } from './candidate.js';

/** What the server is asked for. */
export type ServerSource = 'keys' | 'members' | 'leases' | 'users' | 'roles';

/** How long the user waits for a server that does not answer. */
const TIMEOUT_MILLIS = 1_000;
const MAX_KEYS = 200;
/** Number of keys that are read in one request. */
const PAGE_KEYS = 100;
/** Maximum number of path segments that are completed at once when each has only one candidate. */
const MAX_PARTS = 16;
const SLASH = 0x2f;

export interface ServerQuery {
  readonly program: ProgramName;
  readonly flags: Flags;
  /** The command line before the cursor. It supplies the endpoints and credentials. */
  readonly argv: readonly string[];
  readonly environment: Terminal['environment'];
}

/**
 * Returns the values on the server that start with `current`. Returns an empty list if the server
 * does not answer in time or refuses the request. The user is never asked for a password.
 */
export async function serverValues(
  source: ServerSource,
  current: string,
  query: ServerQuery,
): Promise<readonly Candidate[]> {
  const silence = new Promise<readonly Candidate[]>((resolve) => {
    nodeClock.setTimer(TIMEOUT_MILLIS, () => resolve([]));
  });
  // Return no values on failure, because a shell has nowhere to report an error.
  return Promise.race([ask(source, current, query).catch(() => []), silence]);
}

async function ask(
  source: ServerSource,
  current: string,
  { program, flags, argv, environment }: ServerQuery,
): Promise<readonly Candidate[]> {
  const { flags: values, given } = parseArguments(flags, argv);
  const session = await Session.open({
    terminal: {
      environment,
      stdin: Readable.from([]),
      errorIsTerminal: false,
      out: () => {},
      error: () => {},
    },
    inheritedFlags: PROGRAMS[program].globalFlags,
    values,
    given,
    flagsWin: program === 'etcdkit',
    ownVariables: [],
    loggerName: 'client',
  });
  try {
    return await READERS[source](await session.client(), current);
  } finally {
    session.close();
  }
}

type Reader = (client: Client, current: string) => Promise<readonly Candidate[]>;

const READERS: Readonly<Record<ServerSource, Reader>> = {
  keys: async (client, current) => {
    const keys = await keysFrom(client, argumentBytes(current), MAX_PARTS);
    // Omit keys with a zero byte, because a command-line argument cannot contain one.
    return keys.filter((key) => !key.includes(0)).map((key) => ({ text: argumentText(key) }));
  },
  members: async ({ cluster }) => {
    const { members } = await cluster.memberList(false);
    return members.map(({ ID, name }) => ({ text: ID.toString(16), description: name }));
  },
  leases: async ({ lease }) => {
    const { leases } = await lease.list();
    return leases.map(({ ID }) => ({ text: ID.toString(16).padStart(16, '0') }));
  },
  users: async ({ auth }) => (await auth.userList()).users.map((text) => ({ text })),
  roles: async ({ auth }) => (await auth.roleList()).roles.map((text) => ({ text })),
};

/**
 * Returns the keys that start with a prefix, each cut after the next slash, like the entries of a
 * directory. Each request starts after the last "subdirectory" found, so this is fast even in a
 * large keyspace. If the only entry is a subdirectory, its entries are returned instead.
 * @param parts how many such single subdirectories may still be entered
 */
async function keysFrom(client: Client, prefix: Buffer, parts: number): Promise<Buffer[]> {
  const found: Buffer[] = [];
  const rangeEnd = prefixEnd(prefix);
  let key: Buffer = prefix.length === 0 ? Buffer.of(0) : prefix;
  for (let more = true; more && found.length < MAX_KEYS;) {
    const request = { key, rangeEnd, keysOnly: true, serializable: true, limit: PAGE_KEYS };
    const response = await client.kv.range(request);
    for (const { key: stored } of response.kvs) {
      const part = upToSlash(Buffer.from(stored), prefix.length);
      if (found.at(-1)?.equals(part) !== true) found.push(part);
    }
    const last = found.at(-1);
    if (last === undefined) break;
    key = last.at(-1) === SLASH ? prefixEnd(last) : Buffer.concat([last, Buffer.of(0)]);
    more = response.more;
  }
  if (found.length >= MAX_KEYS) found.push(...(await nextOther(client, found, rangeEnd)));
  const [only] = found;
  const isPath = found.length === 1 && only !== undefined && only.at(-1) === SLASH;
  if (!isPath || parts === 0 || only.equals(prefix)) return found;
  return keysFrom(client, only, parts - 1);
}

/**
 * Returns the next key, if any, that does not start with the common prefix of the found keys. The
 * shell completes the word up to the common prefix of all candidates. If the list was cut off after
 * `/app/a001` to `/app/a200`, it would insert `/app/a`, although `/app/b` exists too. Adding that
 * key to the list prevents this.
 */
async function nextOther(
  client: Client,
  found: readonly Buffer[],
  rangeEnd: Buffer,
): Promise<Buffer[]> {
  const [first = Buffer.alloc(0)] = found;
  const last = found.at(-1) ?? first;
  const different = first.findIndex((byte, at) => byte !== last[at]);
  const common = first.subarray(0, different < 0 ? first.length : different);
  const key = prefixEnd(common);
  // The common prefix is empty or all 0xff bytes, so no key sorts after the keys with that prefix.
  if (key.equals(FROM_KEY_END)) return [];
  const { kvs } = await client.kv.range({
    key,
    rangeEnd,
    keysOnly: true,
    serializable: true,
    limit: 1,
  });
  return kvs.map((kv) => Buffer.from(kv.key));
}

/** Cuts a key after the first slash that follows the prefix. A leading slash is ignored. */
function upToSlash(key: Buffer, prefixLength: number): Buffer {
  const slash = key.indexOf(SLASH, Math.max(prefixLength, 1));
  return slash < 0 ? key : key.subarray(0, slash + 1);
}
