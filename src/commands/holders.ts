import { argumentBytes } from '../base/argument-bytes.js';
import { requireNoShortfall } from '../base/shortfall.js';
import { shownKey } from '../base/shown-key.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { PREFIX_SWITCH } from '../cli/args/grammar.js';
import { SourceCommand } from '../cli/bases/source-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import {
  decodeOptions,
  PROVIDER_CONFIG_FLAG,
  requireDecrypted,
} from '../cli/decoding/decode-flags.js';
import { badArguments } from '../cli/exit.js';
import {
  holdersNotes,
  holdersRecords,
  holdersShortfalls,
  holdersTable,
} from '../cli/read/holders-report.js';
import { keyProgress } from '../cli/reading.js';
import { requireKeyMeant } from '../cli/sources/key-or-source.js';
import { LOG_FLAGS } from '../cli/sources/log-flags.js';
import { noticesOn } from '../cli/sources/named-source.js';
import { LISTING_FLAGS } from '../cli/sources/source-flags.js';
import { sourceNames, stateRequest } from '../cli/sources/state-request.js';
import { findContests, participantsOf } from '../tools/read/holders.js';
import { TimeDoubts } from '../tools/read/time-doubts.js';
import { Completeness } from '../tools/sources/completeness.js';
import { prefixRange } from '../tools/sources/source.js';
import { pastRevision } from '../tools/sources/time/time-report.js';

const FLAGS = {
  ...PREFIX_SWITCH,
  ...LISTING_FLAGS,
  ...LOG_FLAGS,
  ...PROVIDER_CONFIG_FLAG,
  rev: { ...LISTING_FLAGS.rev, description: 'show the holders and waiters at this revision' },
};

/** `holders`, which only etcdkit has: shows who holds and who waits for locks and elections. */
export default class Holders extends SourceCommand<typeof FLAGS> {
  static override summary = 'Shows who holds a lock or leads an election, and who waits';
  static override description =
    'Finds the keys of locks and elections, which are named NAME/LEASE with the id in hexadecimal or decimal, and lists each holder, followed by the waiters in their order. The oldest key below NAME/ holds the name, even if it is not a lock; such a key is pointed out. Services that register under their lease look the same. Also listed are keys with a lease whose names end with leader, lock, master or primary, and the Lease objects of Kubernetes, except those of nodes. "lease revoke" takes a lock from a holder that hangs.';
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
      // The source was opened for the keys with the prefix only. Make all keys readable: each
      // client of the lock `/lock` has a key `/lock/LEASE`, and a prefix such as `/lock/69` matches
      // only some of them, but all are needed to tell who holds the lock.
      source.liftScope();
      const doubts = new TimeDoubts();
      const revision = await pastRevision(source, wanted, {
        decoding,
        onEstimate: doubts.onEstimate,
        onNotice: noticesOn(terminal),
      });
      const onProgress = keyProgress(terminal, format);
      const search = { prefix, revision, decoding, onProgress };
      const found = await findContests(source, search);
      const isLive = source.kind === 'cluster' && revision === undefined;
      const client = isLive
        ? await (await session.at(String(request?.location ?? ''))).client()
        : undefined;
      const participants = await participantsOf(found.contests, async (ID) => {
        if (client === undefined) return { granted: await source.leaseSeconds(ID) };
        const { TTL, grantedTTL } = await client.lease.timeToLive({ ID }, session.deadline());
        return TTL < 0 ? { granted: undefined } : { granted: grantedTTL, left: TTL };
      });
      if (format === 'json' || format === 'jsonl') {
        await this.write(holdersRecords(participants, format));
      } else if (participants.length > 0) {
        await this.write(holdersTable(participants));
      } else if (found.encrypted === 0) {
        const which = typed === '' ? '' : ` whose name begins with ${shownKey(prefix)}`;
        terminal.error(`found no active lock or election${which}\n`);
      }
      for (const note of holdersNotes(found)) terminal.error(`${note}\n`);
      if (participants.length === 0)
        await requireKeyMeant({
          ...input,
          name: 'holders',
          argv: this.argv,
          terminal: this.terminal,
        });
      requireDecrypted(decoding);
      const estimates = await doubts.shortfalls(source, { range: prefixRange(prefix) });
      const { shortfalls } = await Completeness.of(source);
      requireNoShortfall([...shortfalls, ...holdersShortfalls(found), ...estimates]);
    });
  }
}
