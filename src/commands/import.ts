import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import { singleArgument } from '../cli/args/argument-count.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { ClientCommand } from '../cli/bases/client-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { badArguments } from '../cli/exit.js';
import { OBJECT_WRITE_FLAGS } from '../cli/kubernetes/restore-flags.js';
import { tellFileOrigin, withImportPlan } from '../cli/write/import-file.js';
import { countsSummary, printReport, runWrite } from '../cli/write/write-keys.js';
import { WRITE_FLAGS, writeTarget } from '../cli/write/write-target.js';
import type { RecordOptions } from '../tools/write/import/record-decoder.js';
import { FLAG_REMEDIES } from '../tools/write/write-policy.js';

const ENCODINGS = ['text', 'base64'] as const;

const FLAGS = {
  ...WRITE_FLAGS,
  ...OBJECT_WRITE_FLAGS,
  overwrite: boolFlag('also replace keys that exist with another value'),
  'same-cluster': boolFlag(
    'the file comes from this cluster: replace keys that were not changed after the revision in the file',
  ),
  encoding: valueFlag(
    'string',
    '',
    'text or base64: how keys and values are written, if the file does not show it',
    { values: ENCODINGS },
  ),
  'empty-values': boolFlag('keys without a value in the file have an empty value'),
};

type Input = ParsedArguments<typeof FLAGS>;

/** `import`, which only etcdkit has: writes keys from a file. */
export default class Import extends ClientCommand<typeof FLAGS> {
  static override summary = 'Imports keys from a JSON, YAML or CSV file';
  static override description =
    'Writes the keys of a file that "get" (-w json, jsonl, yaml or csv), "del --save-to", "diff -w jsonl" or "consul kv export" has written, or of a plain map of keys to values in JSON or YAML. Numbers are stored as they are written. Nothing is written if the file is empty, incomplete or ambiguous. Nor is anything written if a key exists with another value or its lease is gone, unless a flag decides that. If the command is interrupted, you can run it again. "-" reads from stdin.';
  static override knownAs = [
    'load|seed FILE',
    'apply|replace FILE => FILE --overwrite',
    'apply|replace -f|--filename=FILE => FILE --overwrite',
    'create|import|load -f|--filename|--file=FILE => FILE',
  ];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'import [options] <file>';
  static override examples = [
    '<%= config.bin %> import app.jsonl',
    '# A plain map\necho \'{"/app/color": "green", "/app/port": 8080}\' | <%= config.bin %> import -',
    '# Copy keys to another cluster\n<%= config.bin %> get /app/ --prefix -w jsonl | <%= config.bin %> import - --to other:2379',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute({ flags, positionals }: Input): Promise<void> {
    const path = singleArgument(positionals, 'import needs one file, or - for stdin');
    this.requireFormat();
    const { terminal } = this;
    const { overwrite: overwrites, 'same-cluster': isSameCluster } = flags;
    const options = { ...recordOptions(flags), overwrites, isSameCluster };
    await withImportPlan(path, terminal, options, (plan) =>
      this.withSession(async (session) => {
        const target = await writeTarget(
          await session.at(flags.to),
          this.parsedArguments,
          terminal,
        );
        if (target.isDryRun) await tellFileOrigin(path, terminal);
        const report = await runWrite(plan, { ...target, remedies: isSameCluster ? {} : REMEDIES });
        await printReport(report, countsSummary(report, 'written'), target);
        report.requireComplete();
      }),
    );
  }
}

const REMEDIES = {
  conflict: `${FLAG_REMEDIES.conflict}; if the file comes from this cluster, --same-cluster replaces those that have not changed since`,
};

function recordOptions(flags: Input['flags']): RecordOptions {
  const encoding = ENCODINGS.find((each) => each === flags.encoding);
  if (encoding === undefined && flags.encoding !== '') {
    throw badArguments(`unknown --encoding ${flags.encoding}: must be ${ENCODINGS.join(' or ')}`);
  }
  return { encoding, hasEmptyValues: flags['empty-values'] };
}
