import { boolFlag, type FlagValues, valueFlag } from '../base/flags/declaration.js';
import { isLatest } from '../base/recovery-target.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { prefixFlag } from '../cli/args/grammar.js';
import { keyRange } from '../cli/args/key-range.js';
import { momentOf, sinceFlag } from '../cli/args/time-flags.js';
import { SourceCommand } from '../cli/bases/source-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { DECODE_FLAGS, decodeOptions, requireDecrypted } from '../cli/decoding/decode-flags.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { withNamedObject } from '../cli/kubernetes/named-object.js';
import {
  OBJECT_FLAGS,
  requireDecided,
  selectionOf,
  selectionScope,
} from '../cli/kubernetes/selection-flags.js';
import { RECORD_FORMATS, recordFormatOf } from '../cli/output/key-records.js';
import { diffTrouble } from '../cli/read/diff-exit.js';
import { requireInferredKey } from '../cli/read/inferred-key.js';
import { SearchPrinter } from '../cli/read/search-printer.js';
import { requireNoV2Keys } from '../cli/read/v2-keys.js';
import { keyProgress } from '../cli/reading.js';
import { keyOrSource, type ResolvedKeys } from '../cli/sources/key-or-source.js';
import { LOG_FLAGS } from '../cli/sources/log-flags.js';
import { noticesOn } from '../cli/sources/named-source.js';
import { printAnswer } from '../cli/sources/open-keys.js';
import { LISTING_FLAGS } from '../cli/sources/source-flags.js';
import { sourceNames, stateRequest } from '../cli/sources/state-request.js';
import type { Selection } from '../tools/decoding/object-selector.js';
import { searchQuestion } from '../tools/read/search-question.js';

const FLAGS = {
  prefix: prefixFlag('search all keys that begin with the key'),
  'ignore-case': boolFlag('match case-insensitively', { short: 'i' }),
  'fixed-strings': boolFlag('treat the pattern as a fixed string', { short: 'F' }),
  'keys-only': boolFlag('search only the keys, not the values'),
  'values-only': boolFlag('search only the values, not the keys'),
  list: boolFlag('print only the keys, not the matching lines', { short: 'l' }),
  history: boolFlag('also search earlier versions and deleted keys'),
  ...OBJECT_FLAGS,
  // Declare `--selector` again without its short form `-l`, which here means `--list`, as in
  // grep(1).
  selector: valueFlag('string', '', OBJECT_FLAGS.selector.description ?? ''),
  ...DECODE_FLAGS,
  ...LISTING_FLAGS,
  since: sinceFlag('include only what was written after this time'),
  ...LOG_FLAGS,
  rev: { ...LISTING_FLAGS.rev, description: 'search the keys as they were at this revision' },
};

type Values = FlagValues<typeof FLAGS>;

/** `grep`, which only etcdkit has: searches keys and values. */
export default class Grep extends SourceCommand<typeof FLAGS> {
  static override summary = 'Searches keys and values for a pattern';
  static override description =
    'Prints each key that matches a JavaScript regular expression, and each matching line of a value as "KEY: LINE", at most 20 for a value. A Kubernetes object is searched as one line for each field, such as "spec.replicas: 3". Text that JSON has escaped is found too. For a match in the contents of a Secret, only its key is printed. Reads the cluster, or the sources of --from. With --history, a version is printed as KEY@REVISION, and all backups of a directory or bucket are read. Exits like grep: 0 if something matches, 1 if nothing does, 2 after an error; and with 7 if some values or versions could not be searched.';
  static override knownAs = [
    'find|search|rg|locate',
    'grep TEXT -r|-R|--recursive [-n] => TEXT',
    'grep TEXT KEY -r|-R|--recursive [-n] => TEXT KEY --prefix',
    'keys|scan|find PATTERN => PATTERN --keys-only # To search the names of keys',
  ];
  static override formats = ['simple', ...RECORD_FORMATS] as const;
  static override usage = 'grep [options] <pattern> [key]';
  static override examples = [
    "<%= config.bin %> grep 'image: nginx' /registry/deployments/ --prefix",
    '# Which key ever had this address\n<%= config.bin %> grep -F 10.0.0.7 --history --from backup.db',
  ];
  static override section: Section = 'Key-value commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags } = input;
    const { selection, positionals } = withNamedObject(selectionOf(flags), input.positionals, 1);
    const chosen = await keyOrSource({ ...input, positionals }, 1, () => selection !== undefined);
    const keys = { ...chosen, selection };
    const [pattern, name, surplus] = keys.rest;
    if (pattern === undefined || surplus !== undefined) {
      throw badArguments('grep needs a pattern and an optional source');
    }
    if (flags['keys-only'] && flags['values-only']) {
      throw badArguments('--keys-only and --values-only are mutually exclusive');
    }
    const names = sourceNames(flags.from, name);
    const count = await this.#search(pattern, names, keys, flags).catch((error: unknown) => {
      throw diffTrouble(error);
    });
    if (count === 0) throw new CommandFailure(ExitCode.Error);
  }

  /** Returns the number of matches. */
  async #search(
    pattern: string,
    names: readonly string[],
    keys: ResolvedKeys & { readonly selection: Selection | undefined },
    flags: Values,
  ): Promise<number> {
    const { terminal } = this;
    const { key, isPrefix, selection } = keys;
    const format = this.requireFormat();
    if (selection !== undefined && key !== '') {
      throw badArguments(
        'a selection of Kubernetes objects cannot be used with --prefix or a key',
        {
          hint: 'name objects with --kind and --name, or as KIND/NAME',
        },
      );
    }
    const range = selection
      ? selectionScope(selection)
      : keyRange(key, undefined, { prefix: isPrefix, 'from-key': false });
    const decoding = await decodeOptions(flags);
    const since = momentOf(flags.since, '--since');
    const reading = { readsChanges: flags.history || since !== undefined };
    const { request, wanted } = await stateRequest(names, { terminal, flags, format }, reading);
    const printer = new SearchPrinter(terminal, recordFormatOf(format), flags);
    const question = searchQuestion({
      pattern,
      range,
      selection,
      wanted,
      since,
      decoding,
      searchesHistory: flags.history,
      isLiteral: flags['fixed-strings'],
      ignoresCase: flags['ignore-case'],
      within: flags['keys-only'] ? 'keys' : flags['values-only'] ? 'values' : 'both',
      onProgress: keyProgress(terminal, format),
      onNotice: noticesOn(terminal),
    });
    const readsPast = flags.history || !isLatest(wanted.state) || wanted.moment !== undefined;
    const matches = await this.withSession(async (session) => {
      const reader = this.readerOf(session);
      const requireFound = await requireInferredKey(reader, keys, readsPast);
      const { matches } = await printAnswer(reader, [request], question, printer);
      requireFound(matches);
      if (matches === 0 && selection === undefined) await requireNoV2Keys(session, request, key);
      return matches;
    });
    requireDecrypted(decoding);
    if (selection !== undefined) requireDecided(selection);
    return matches;
  }
}
