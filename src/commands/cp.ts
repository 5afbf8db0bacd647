import type { ParsedArguments } from '../cli/args/flag-set.js';
import { keyRange } from '../cli/args/key-range.js';
import { SourceCommand } from '../cli/bases/source-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { LOG_FLAGS } from '../cli/sources/log-flags.js';
import { noticesOn } from '../cli/sources/named-source.js';
import { FROM_FLAG, SOURCE_FLAGS } from '../cli/sources/source-flags.js';
import { stateRequest } from '../cli/sources/state-request.js';
import { COPY_FLAGS, copyNames, runCopy } from '../cli/write/copy-command.js';
import { tellOrigin } from '../cli/write/write-keys.js';
import { INCOMPLETE_FLAG, writeTarget } from '../cli/write/write-target.js';
import { requireKnownKey } from '../tools/sources/gaps.js';
import { certainState } from '../tools/write/recovery/certain-state.js';

const FLAGS = {
  ...COPY_FLAGS,
  ...INCOMPLETE_FLAG,
  ...FROM_FLAG,
  ...SOURCE_FLAGS,
  ...LOG_FLAGS,
  rev: { ...SOURCE_FLAGS.rev, description: 'take the keys as they were at this revision' },
};

/** `cp`, which only etcdkit has: copies keys within a cluster, or into it from another source. */
export default class Cp extends SourceCommand<typeof FLAGS> {
  static override summary = 'Copies a key, or all keys with a prefix';
  static override description =
    'The copies get the values and leases of the originals. A prefix has --prefix or ends with "/". A key that is copied to a name that ends with "/" keeps its last part. With --from or --to, the new name may be left out. If a target key exists with a different value, or a lease is gone, nothing is written, unless a flag decides that. If the command is interrupted, you can run it again. The exit code is 7 if a key is not copied.';
  static override knownAs = [
    'copy|duplicate KEY NEW_KEY',
    'cp|copy FOLDER NEW_FOLDER -r|-R|--recursive => FOLDER NEW_FOLDER --prefix',
  ];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'cp [options] <key> [new key]';
  static override changesCluster = true;
  static override examples = [
    '<%= config.bin %> cp /app/ /app-test/ --prefix',
    '# To another cluster\n<%= config.bin %> cp /app/ --prefix --to context:staging',
    '# Old values, next to the current ones\n<%= config.bin %> cp /app/ /app-old/ --prefix --from backup.db',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, given } = input;
    const { terminal } = this;
    const names = await copyNames('cp', input, terminal);
    const format = this.requireFormat();
    const { request, wanted } = await stateRequest(flags.from, { terminal, flags, format });
    // A copy of the cluster's own present keys needs no second source.
    const isLocal =
      !names.place && !['from', 'rev', 'time', 'timeline'].some((name) => given.has(name));
    const scope = keyRange(input.positionals[0] ?? '', undefined, {
      prefix: names.isPrefix,
      'from-key': false,
    });
    await this.withKeys(
      isLocal ? [] : [request && { ...request, namesBackup: true }],
      scope,
      async ([source], session) => {
        const named = { given, flags: { ...flags, to: names.place } };
        const target = await writeTarget(await session.at(names.place), named, terminal);
        const asked = { ...target, range: scope, onNotice: noticesOn(terminal) };
        const state = source && (await certainState(source, wanted, asked));
        if (state) await requireKnownKey(state.source, scope, state.revision);
        if (state) await tellOrigin({ source: state.source, states: [state.revision] }, target);
        await runCopy({ ...names, ...state, deletesOriginals: false }, target);
      },
    );
  }
}
