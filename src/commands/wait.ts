import { argumentBytes } from '../base/argument-bytes.js';
import { errorMessage } from '../base/errors.js';
import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import { formatGoMillis } from '../base/go-format.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { FROM_CLUSTER_FLAG } from '../cli/args/grammar.js';
import { meansPrefix } from '../cli/args/key-or-prefix.js';
import { ClientCommand } from '../cli/bases/client-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { callFailure } from '../cli/connection/session.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import {
  healthCondition,
  type KeyState,
  keyCondition,
} from '../tools/cluster/waiting/conditions.js';
import { waitUntil } from '../tools/cluster/waiting/wait-until.js';

const FLAGS = {
  healthy: boolFlag('wait until all endpoints answer a linearizable read, and no alarm is set'),
  cluster: boolFlag('with --healthy, ask all voting members instead of the endpoints'),
  gone: boolFlag('wait until the key does not exist'),
  value: valueFlag('string', '', 'wait until the key has exactly this value'),
  prefix: boolFlag('wait for any key with this prefix; with --gone, until there is none'),
  ...FROM_CLUSTER_FLAG,
  timeout: valueFlag(
    'duration',
    '1m0s',
    'give up after this time with exit code 124; 0 checks once',
  ),
};

type Input = ParsedArguments<typeof FLAGS>;

/** `wait`, which only etcdkit has: waits for a cluster or a key. */
export default class Wait extends ClientCommand<typeof FLAGS> {
  static override summary = 'Waits for a healthy cluster, or for a key or its value';
  static override description =
    'Waits until a key exists, is gone or has a value, or with --healthy until the cluster is healthy. A key that ends with "/" is a prefix. It keeps trying while the cluster cannot be reached, but exits immediately if the login or a permission is refused. It prints nothing if the condition holds, and otherwise the last reason why it did not.';
  static override knownAs = ['await|wait-for|ready', 'wait|await --for=CONDITION => --healthy'];
  static override usage = 'wait [options] [key]';
  static override examples = [
    '<%= config.bin %> wait --healthy --timeout 30s',
    '<%= config.bin %> wait /jobs/migration --value done --timeout 10m',
    '<%= config.bin %> wait /workers/ --gone',
  ];
  static override section: Section = 'Concurrency commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override readonly loggerName = undefined;

  protected override async execute(input: Input): Promise<void> {
    const { timeout, cluster } = input.flags;
    if (timeout < 0) throw badArguments('--timeout must not be negative');
    const state = keyState(input);
    await this.withSession(async (named) => {
      const session = await named.at(input.flags.from, '--from');
      const condition = state
        ? keyCondition(state)
        : healthCondition(cluster ? 'members' : session.endpoints);
      const unmet = await waitUntil(condition, {
        timeoutMillis: timeout,
        callMillis: session.flags['command-timeout'],
        open() {
          const own = session.another();
          return {
            connect: (endpoint) => own.client(endpoint === undefined ? undefined : [endpoint]),
            close: () => own.close(),
          };
        },
      });
      if (unmet === undefined) return;
      const cause = 'error' in unmet ? callFailure(unmet.error) : undefined;
      const message = 'error' in unmet ? errorMessage(cause) : unmet.reason;
      const text =
        timeout === 0 ? message : `timed out after ${formatGoMillis(timeout)}: ${message}`;
      throw new CommandFailure(ExitCode.TimedOut, text, { hint: cause?.hint, cause });
    });
  }
}

/**
 * Returns the state of a key to wait for, or undefined for `--healthy`.
 * @throws CommandFailure
 */
function keyState({ flags, positionals }: Input): KeyState | undefined {
  const { healthy, cluster, gone, value, prefix } = flags;
  const [key] = positionals;
  if (positionals.length !== (healthy ? 0 : 1)) {
    throw badArguments('wait needs either one key or --healthy');
  }
  if (key === undefined) {
    if (gone || prefix || value !== '')
      throw badArguments('--gone, --prefix and --value need a key');
    return undefined;
  }
  if (cluster) throw badArguments('--cluster needs --healthy');
  if (value !== '' && (gone || prefix)) {
    throw badArguments('--value cannot be combined with --gone or --prefix');
  }
  const bytes = argumentBytes(key);
  // A prefix has no value, so a final "/" is a part of the one key here.
  if (value !== '') return { key: bytes, isPrefix: false, wanted: argumentBytes(value) };
  return { key: bytes, isPrefix: meansPrefix(key, prefix), wanted: gone ? 'gone' : 'exists' };
}
