import { argumentBytes } from '../base/argument-bytes.js';
import { plainJson, plainObject } from '../base/plain-value.js';
import { shownKey, shownText } from '../base/shown-key.js';
import {
  decodeOptions,
  PROVIDER_CONFIG_FLAG,
  requireDecrypted,
} from '../cli/decoding/decode-flags.js';
import { badArguments } from '../cli/exit.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { PREFIX_SWITCH } from '../cli/frame/args/grammar.js';
import { SourceCommand } from '../cli/frame/bases/source-command.js';
import type { ProgramName, Section } from '../cli/frame/catalog/programs.js';
import { LOG_FLAGS } from '../cli/logs/log-flags.js';
import { columns } from '../cli/output/columns.js';
import { leaseId } from '../cli/output/go-text.js';
import { recordFields } from '../cli/output/key-records.js';
import { keyProgress } from '../cli/reading.js';
import { misplacedSourceHint } from '../cli/sources/misplaced-source.js';
import { noticesOn } from '../cli/sources/named-source.js';
import { LISTING_FLAGS } from '../cli/sources/source-flags.js';
import { sourceNames, stateRequest } from '../cli/sources/state-request.js';
import { type Contender, type Contest, findContests } from '../tools/read/holders.js';
import { prefixRange } from '../tools/sources/source.js';
import { pastRevision } from '../tools/sources/time/time-report.js';

const FLAGS = {
  ...PREFIX_SWITCH,
  ...LISTING_FLAGS,
  ...LOG_FLAGS,
  ...PROVIDER_CONFIG_FLAG,
  rev: { ...LISTING_FLAGS.rev, description: 'show the holders and waiters of this revision' },
};

/** Number of leases that are asked for at the same time. */
const CONCURRENT_LEASES = 16;

/** The seconds of a lease. Only a running cluster knows how many are left. */
interface LeaseTimes {
  readonly granted: number | undefined;
  readonly left?: number;
}

interface Row extends Contender, LeaseTimes {
  readonly contest: Contest;
  readonly role: 'holder' | 'waiter';
}

/** `holders`, which only etcdkit has: shows who holds and who waits for locks and elections. */
export default class Holders extends SourceCommand<typeof FLAGS> {
  static override summary = 'Shows who holds a lock or leads an election, and who waits';
  static override description =
    'Finds the keys of locks and elections, which are named NAME/LEASE, and lists each holder, followed by the waiters in their order. The oldest key below NAME/ holds the name, even if it is no lock; such a key is named. Services that register under their lease look the same. Also listed are keys with a lease whose names end with leader, lock, master or primary, and the Lease objects of Kubernetes, except those of nodes. "lease revoke" takes a lock from a holder that hangs.';
  static override knownAs = ['locks|lockers|who|leaders', 'list locks'];
  static override formats = ['simple', 'json', 'jsonl'] as const;
  static override usage = 'holders [options] [prefix]';
  static override examples = ['<%= config.bin %> holders', '<%= config.bin %> holders deployment'];
  static override section: Section = 'Concurrency commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;
  static override argumentMayBeEmpty = (index: number): boolean => index === 0;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, positionals } = input;
    const [typed = '', name, surplus] = positionals;
    if (surplus !== undefined) throw badArguments('holders takes a prefix and an optional source');
    const { terminal } = this;
    const format = this.requireFormat();
    const { request, wanted } = await stateRequest(sourceNames(flags.from, name), {
      terminal,
      flags,
      format,
    });
    const decoding = await decodeOptions(flags);
    const prefix = argumentBytes(typed);
    await this.withKeys([request], prefixRange(prefix), async ([source], session) => {
      // The prefix may reach into the keys of a name, all of which are needed.
      source.liftScope();
      const revision = await pastRevision(source, wanted, {
        decoding,
        onNotice: noticesOn(terminal),
      });
      const onProgress = keyProgress(terminal, format);
      const search = { prefix, revision, decoding, onProgress };
      const { contests, encrypted, leased } = await findContests(source, search);
      const isLive = source.kind === 'cluster' && revision === undefined;
      const client = isLive
        ? await session.client(request && [String(request.location)])
        : undefined;
      const rows = await rowsOf(contests, async (ID) => {
        if (client === undefined) return { granted: await source.leaseSeconds(ID) };
        const { TTL, grantedTTL } = await client.lease.timeToLive({ ID }, session.deadline());
        return TTL < 0 ? { granted: undefined } : { granted: grantedTTL, left: TTL };
      });
      if (format === 'json' || format === 'jsonl') {
        await this.write(rows.map((row) => recordOf(row, format)).join(''));
      } else if (rows.length > 0) {
        await this.write(
          columns([['NAME', 'ROLE', 'LEASE', 'TTL', 'SINCE', 'VALUE'], ...rows.map(cellsOf)]),
        );
      } else if (encrypted === 0) {
        const which = typed === '' ? '' : ` whose name begins with ${shownKey(prefix)}`;
        terminal.error(`no lock is held, and no election is led${which}\n`);
        terminal.error(misplacedSourceHint('holders', positionals));
      }
      if (leased !== undefined) {
        const example = leased === 'unknown' ? '' : `, such as ${shownKey(leased)},`;
        terminal.error(
          `other keys with a lease${example} are not counted; "ls" shows their leases\n`,
        );
      }
      for (const { name: each, more } of contests) {
        if (more > 0) terminal.error(`${shownKey(each)} has ${more} more waiters\n`);
      }
      if (encrypted > 0) {
        terminal.error(
          `encrypted Leases that were not read: ${encrypted} (see --encryption-provider-config)\n`,
        );
      }
    });
    requireDecrypted(decoding);
  }
}

async function rowsOf(
  contests: readonly Contest[],
  timesOf: (lease: bigint) => Promise<LeaseTimes>,
): Promise<Row[]> {
  const all = contests.flatMap((contest) =>
    contest.contenders.map(
      (each, at) => ({ ...each, contest, role: at === 0 ? 'holder' : 'waiter' }) as const,
    ),
  );
  const rows: Row[] = [];
  for (let at = 0; at < all.length; at += CONCURRENT_LEASES) {
    const some = all.slice(at, at + CONCURRENT_LEASES).map(async (row) => {
      const { lease, contest } = row;
      const isAsked = lease !== 0n && contest.renewal === undefined;
      return {
        ...row,
        ...(isAsked ? await timesOf(lease) : { granted: contest.renewal?.seconds }),
      };
    });
    rows.push(...(await Promise.all(some)));
  }
  return rows;
}

function cellsOf(row: Row): string[] {
  const { contest, role, key, value, lease, granted, left, createRevision, isForeign } = row;
  const { name, renewal } = contest;
  const seconds = `${left === undefined ? '' : `${left}s of `}${granted}s`;
  const text = isForeign ? `(the key ${shownKey(key)})` : value.length > 0 ? shownKey(value) : '';
  return [
    shownKey(name),
    role,
    lease === 0n ? '-' : leaseId(lease),
    granted === undefined ? '-' : seconds,
    renewal ? `renewed ${shownText(renewal.time)}` : `revision ${createRevision}`,
    text,
  ];
}

function recordOf(row: Row, format: 'json' | 'jsonl'): string {
  const { contest, role, granted, left, createRevision, isForeign } = row;
  const keyValue = { ...row, modRevision: createRevision, version: 1 };
  const record = plainObject([
    ['name', contest.name.toString()],
    ['role', role],
    ...recordFields(keyValue, format).filter(
      ([name]) => name !== 'mod_revision' && name !== 'version',
    ),
    ['granted_seconds', granted ?? null],
    ['remaining_seconds', left ?? null],
    ['foreign', isForeign],
    ...(contest.renewal ? [['renew_time', contest.renewal.time] as const] : []),
  ]);
  return `${plainJson(record)}\n`;
}
