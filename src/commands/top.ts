import { valueFlag } from '../base/flags/declaration.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { prefixFlag } from '../cli/args/grammar.js';
import { SourceCommand } from '../cli/bases/source-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { addKeysOfSource, DECODE_FLAGS, decodeOptions } from '../cli/decoding/decode-flags.js';
import { badArguments } from '../cli/exit.js';
import { requireInferredKey } from '../cli/read/inferred-key.js';
import { keyOrSource } from '../cli/sources/key-or-source.js';
import { LOG_FLAGS } from '../cli/sources/log-flags.js';
import { namedSource } from '../cli/sources/named-source.js';
import { chosenState, LISTING_FLAGS } from '../cli/sources/source-flags.js';
import { sourceNames } from '../cli/sources/state-request.js';
import { type Terminal, withErrorOutput } from '../cli/terminal/terminal.js';
import { Display } from '../cli/top/display.js';
import { showCluster } from '../cli/top/show-cluster.js';
import { showFile } from '../cli/top/show-file.js';
import { isEndpoint } from '../tools/sources/endpoint-text.js';
import { requireNoBackups } from '../tools/sources/open/source-kind.js';
import { ALL_KEYS } from '../tools/sources/source.js';

const FLAGS = {
  interval: valueFlag('duration', '2s', 'refresh interval for a cluster'),
  prefix: prefixFlag('start with the keys that begin with the given one'),
  separator: valueFlag('string', '/', 'separator between the parts of a key'),
  ...DECODE_FLAGS,
  ...LISTING_FLAGS,
  ...LOG_FLAGS,
};

/** Minimum of `--interval`. It limits the load on the cluster. */
const MIN_INTERVAL_MILLIS = 500;

/** `top`, which only etcdkit has: shows a cluster and its keys in a full-screen terminal view. */
export default class Top extends SourceCommand<typeof FLAGS> {
  static override summary = 'Shows the members of a cluster, their load, and the keys';
  static override description =
    'Shows members, rates, latencies, sizes and the busiest prefixes, and lets you drill down to the clients, and to the keys with their values and history. If --from names a snapshot, a backup, a database file, a data directory or a WAL, it shows the keys of that source. If the output is not a terminal, prints the state once.';
  static override knownAs = ['htop|stats|dashboard|tui|slowlog|latency'];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'top [options] [key]';
  static override examples = [
    '<%= config.bin %> top --endpoints 127.0.0.1:2379',
    '# The keys in a snapshot\n<%= config.bin %> top --from backup.db',
    '# For a script\n<%= config.bin %> top -w json | jq .members',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override readonly loggerName = undefined;

  #isFullScreen = false;
  #quietTerminal: Terminal | undefined;

  /**
   * Suppresses stderr while the full-screen view is active, because messages would corrupt the
   * display. This also hides the errors of calls that are interrupted when the program exits.
   */
  protected override get terminal(): Terminal {
    const { terminal } = this.invocation;
    const error = (content: string | Uint8Array): void => {
      if (!this.#isFullScreen) terminal.error(content);
    };
    this.#quietTerminal ??= withErrorOutput(terminal, error);
    return this.#quietTerminal;
  }

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const keys = await keyOrSource(input);
    const { key, rest } = keys;
    const flags = { ...input.flags, prefix: key };
    const [name, ...others] = sourceNames(flags.from, rest[0]);
    const isFile = name !== undefined && !(await isEndpoint(nodeFs, name));
    if (rest.length > 1 || (others.length > 0 && !isFile)) {
      throw badArguments('top shows one source at a time');
    }
    if (flags.separator === '') throw badArguments('--separator must not be empty');
    if (flags.interval < MIN_INTERVAL_MILLIS) {
      const text = `--interval must be at least ${MIN_INTERVAL_MILLIS}ms`;
      throw badArguments(text);
    }
    const format = this.requireFormat();
    const state = chosenState(flags);
    const { terminal } = this;
    const display = new Display({
      terminal,
      write: (text) => this.write(text),
      format: format === 'json' ? 'json' : 'simple',
      flags,
      decoding: await decodeOptions(input.flags),
      onFullScreen: (isActive) => {
        this.#isFullScreen = isActive;
      },
    });
    if (isFile) {
      const request = { ...namedSource(name, { terminal, flags, format, state }), others };
      await showFile(display, (work, onProgress) =>
        this.withKeys([request], ALL_KEYS, ([source]) => work(source), onProgress),
      );
    } else {
      requireNoBackups(name ?? 'the cluster', state);
      const startsWithKeys = key !== '' || input.given.has('prefix');
      await this.withSession(async (session) => {
        await requireInferredKey({ session, terminal }, { ...keys, isPrefix: true });
        const shown = await session.at(name ?? '');
        await addKeysOfSource(input.flags, () => shown.decryptionKeys());
        await showCluster(display, shown, startsWithKeys);
      });
    }
  }
}
