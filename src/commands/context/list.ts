import type { Flags } from '../../base/flags/declaration.js';
import { plainJson, plainObject } from '../../base/plain-value.js';
import { shownText } from '../../base/shown-key.js';
import { withoutUrlSecrets } from '../../base/url-secrets.js';
import { noArguments } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { BaseCommand } from '../../cli/bases/base-command.js';
import { ADDRESS_FLAGS } from '../../cli/catalog/global-flags.js';
import type { ProgramName } from '../../cli/catalog/programs.js';
import { type Context, ContextsFile, READ_ONLY } from '../../cli/connection/contexts-file.js';
import { columns } from '../../cli/output/columns.js';

/**
 * `context list`, which only etcdkit has. A context is a named set of connection settings in the
 * user's file of contexts. The clusters themselves are not contacted.
 */
export default class ContextList extends BaseCommand<Flags> {
  static override summary = 'Lists the contexts, without their passwords';
  static override knownAs = [
    'contexts|remote|config',
    'config get-contexts|current-context|get-clusters|view|list',
    'context current|get',
    'remote list',
  ];
  static override formats = ['simple', 'json', 'jsonl'] as const;
  static override usage = 'context list';
  static override examples = ['<%= config.bin %> context list'];
  static override programs: readonly ProgramName[] = ['etcdkit'];

  protected override async execute(input: ParsedArguments<Flags>): Promise<void> {
    const { flags: values, given, positionals } = input;
    noArguments(positionals, 'context list takes no arguments');
    const format = this.requireFormat();
    const file = new ContextsFile({ values, given }, this.terminal.environment);
    const contexts = [...(await file.all())];
    if (format !== 'simple') await this.write(contexts.map(recordOf).join(''));
    else if (contexts.length === 0) this.terminal.error(`there are no contexts in ${file.path}\n`);
    else
      await this.write(columns([['NAME', 'ACCESS', 'USER', 'CLUSTER'], ...contexts.map(cellsOf)]));
  }
}

function cellsOf([name, context]: readonly [string, Context]): string[] {
  const address = ADDRESS_FLAGS.find((setting) => context[setting]) ?? 'endpoints';
  const cluster =
    address === 'endpoints' ? `${context[address]}` : `--${address}=${context[address]}`;
  const access = context[READ_ONLY] ? 'read-only' : 'read-write';
  return [
    name,
    access,
    shownText(String(context.user ?? '-')),
    shownText(withoutUrlSecrets(cluster)),
  ];
}

/** Returns a context as a line of JSON, which says only whether there is a password. */
function recordOf([name, { password, ...settings }]: readonly [string, Context]): string {
  const all = { name, [READ_ONLY]: false, ...settings, 'has-password': password !== undefined };
  const members = Object.entries(all).map(
    ([key, value]) => [key.replaceAll('-', '_'), value] as const,
  );
  return `${withoutUrlSecrets(plainJson(plainObject(members)))}\n`;
}
