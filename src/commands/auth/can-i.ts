import { keyText } from '../../base/bytes.js';
import { boolFlag } from '../../base/flags/declaration.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { type KeyRange, keyRange, type RangeFlags } from '../../cli/args/key-range.js';
import { StateCommand } from '../../cli/bases/state-command.js';
import type { Section } from '../../cli/catalog/programs.js';
import { judge, MAY_EVERYTHING, type RolePermissions } from '../../cli/etcdctl/auth/access.js';
import { badArguments, CommandFailure, ExitCode } from '../../cli/exit.js';
import {
  ACCESS_KINDS,
  type Access,
  type AccessDecision,
} from '../../cli/output/access-decision.js';
import { STORED_STATE_FLAGS } from '../../cli/sources/stored-state-flags.js';
import { RpcError } from '../../protocol/proto/errors.js';
import type { ClusterState } from '../../tools/read/cluster-state/cluster-state.js';

const FLAGS = {
  prefix: boolFlag('ask about every key that starts with the given one'),
  'from-key': boolFlag('ask about the given key and every key after it in byte order'),
  ...STORED_STATE_FLAGS,
};

const ROOT = 'root';

/**
 * `auth can-i`, which only etcdkit has: reports whether a user may read or write a key or a range,
 * and which permission decides. Exits with 1 if the access is denied. The command needs only the
 * user and its roles from the server, so it works with every etcd, and users may ask about
 * themselves.
 */
export default class AuthCanI extends StateCommand<typeof FLAGS> {
  static override summary = 'Checks whether a user may read or write a key, and explains why';
  static override formats = ['simple', 'json'] as const;
  static override usage = 'auth can-i [options] <user name> <read or write> <key> [range_end]';
  static override examples = ['<%= config.bin %> auth can-i alice read /app/settings'];
  static override section: Section = 'Authentication commands';
  static override flags = FLAGS;
  static override isOwn = true;
  static override argumentMayBeEmpty = (index: number): boolean => index > 1;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const [user, kind, key, end, surplus] = input.positionals;
    const access = ACCESS_KINDS.find((known) => known === kind?.toLowerCase());
    if (user === undefined || access === undefined || key === undefined || surplus !== undefined) {
      throw badArguments('auth can-i requires user name, read or write, and key [range_end]');
    }
    const range = wantedRange(key, end, input.flags);
    await this.withState('before-setup', async (state, printer) => {
      const verdict = await verdictFor(state, user, access, range);
      this.terminal.out(printer.access({ user, access, range, verdict }));
      await this.#tellIfOff(state);
      if (!verdict.allowed) throw new CommandFailure(ExitCode.Error);
    });
  }

  /** Warns that the verdict does not apply yet if authentication is disabled. */
  async #tellIfOff(state: ClusterState): Promise<void> {
    if (await isOff(state)) {
      this.terminal.error(
        'Authentication is off: until it is enabled, everybody may do everything.\n',
      );
    }
  }
}

function wantedRange(key: string, end: string | undefined, flags: RangeFlags): KeyRange {
  if (flags.prefix && flags['from-key']) {
    throw badArguments('--from-key and --prefix flags are mutually exclusive');
  }
  if (end !== undefined && (flags.prefix || flags['from-key'])) {
    throw badArguments('unexpected range_end with --prefix or --from-key');
  }
  const range = keyRange(key, end, flags);
  if (range.key.length === 0) throw badArguments('the key is empty');
  return range;
}

async function verdictFor(
  state: ClusterState,
  user: string,
  access: Access,
  { key, rangeEnd }: KeyRange,
): Promise<AccessDecision> {
  const { roles } = await state.user(user);
  // A user with the role root may do everything. Do not ask the server for that role: it can be
  // granted without ever having been created.
  if (roles.includes(ROOT)) return MAY_EVERYTHING;
  const granted: RolePermissions[number][] = [];
  for (const role of roles) {
    granted.push({ role, permissions: (await state.role(role)).perm });
  }
  return judge(granted, access, { key: keyText(key), rangeEnd: keyText(rangeEnd) });
}

async function isOff(state: ClusterState): Promise<boolean> {
  try {
    return !(await state.authStatus()).enabled;
  } catch (error) {
    // etcd 3.4 cannot tell whether authentication is enabled, and 3.5 and 3.6 tell only root. In
    // those cases, print the answer without the warning that authentication is off.
    if (error instanceof RpcError) return false;
    throw error;
  }
}
