import { boolFlag, type FlagValues, valueFlag } from '../base/flags/declaration.js';
import { quoteGo } from '../base/go-format.js';
import { plainObject } from '../base/plain-value.js';
import { plainText, shownKey } from '../base/shown-key.js';
import { DECODE_FLAGS, decodeOptions, requireDecrypted } from '../cli/decoding/decode-flags.js';
import { keyRange } from '../cli/etcdctl/kv/key-range.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { chosenKeys, prefixFlag } from '../cli/frame/args/grammar.js';
import { momentOf, sinceFlag } from '../cli/frame/args/time-flags.js';
import { SourceCommand } from '../cli/frame/bases/source-command.js';
import type { ProgramName, Section } from '../cli/frame/catalog/programs.js';
import {
  OBJECT_FLAGS,
  requireDecided,
  selectionOf,
  selectionScope,
} from '../cli/kubernetes/selection-flags.js';
import { LOG_FLAGS } from '../cli/logs/log-flags.js';
import {
  keyFields,
  RECORD_FORMATS,
  type RecordFormat,
  recordText,
} from '../cli/output/key-records.js';
import { mapped, writeOutput } from '../cli/output/output.js';
import { unsearchedLines } from '../cli/output/unsearched.js';
import { diffTrouble } from '../cli/read/diff-exit.js';
import { keyProgress } from '../cli/reading.js';
import { requireAllBackups } from '../cli/sources/open-keys.js';
import { firstRevision, pastRevision } from '../cli/sources/past-revision.js';
import { LISTING_FLAGS } from '../cli/sources/source-flags.js';
import { sourceNames, stateRequest } from '../cli/sources/state-request.js';
import { matchesContent } from '../tools/decoding/content-match.js';
import type { Selection } from '../tools/decoding/object-selector.js';
import { requireKnownKinds } from '../tools/decoding/selection-matches.js';
import { compilePattern } from '../tools/read/bounded-pattern.js';
import { type SearchMatch, type SearchOptions, searchKeys } from '../tools/read/search-keys.js';
import { gapsIn, spanText } from '../tools/sources/gaps.js';
import { selectKeys } from '../tools/sources/selected-objects.js';
import { type KeySource, prefixRange, type SourceRevisions } from '../tools/sources/source.js';

const FLAGS = {
  prefix: prefixFlag('search all keys that begin with the key'),
  'ignore-case': boolFlag('match upper and lower case alike', { short: 'i' }),
  'fixed-strings': boolFlag('take the pattern as plain text', { short: 'F' }),
  'keys-only': boolFlag('search only the keys, not the values'),
  'values-only': boolFlag('search only the values, not the keys'),
  list: boolFlag('print only the keys, not the matching lines', { short: 'l' }),
  history: boolFlag('also search earlier versions and deleted keys'),
  ...OBJECT_FLAGS,
  // As in grep, -l lists.
  selector: valueFlag('string', '', OBJECT_FLAGS.selector.description ?? ''),
  ...DECODE_FLAGS,
  ...LISTING_FLAGS,
  since: sinceFlag('take only what was written after this time'),
  ...LOG_FLAGS,
  rev: { ...LISTING_FLAGS.rev, description: 'search the keys as they were at this revision' },
};

type Values = FlagValues<typeof FLAGS>;

/** `grep`, which only etcdkit has: searches keys and values. */
export default class Grep extends SourceCommand<typeof FLAGS> {
  static override summary = 'Searches keys and values for a pattern';
  static override description =
    'Prints each key that matches a regular expression of JavaScript, and each matching line of a value as "KEY: LINE", at most 20 for a value. A Kubernetes object is searched as one line for each field, such as "spec.replicas: 3". Reads the cluster, or the sources of --from. With --history, a version is printed as KEY@REVISION, and all backups of a directory or bucket are read. Exits like grep: 0 if something matches, 1 if nothing does, 2 after an error.';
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
    const keys = chosenKeys(input, 1);
    const [pattern, name, surplus] = keys.rest;
    if (pattern === undefined || surplus !== undefined) {
      throw badArguments('grep needs a pattern and an optional source');
    }
    if (flags['keys-only'] && flags['values-only']) {
      throw badArguments('--keys-only and --values-only exclude each other');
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
    { key, isPrefix }: ReturnType<typeof chosenKeys>,
    flags: Values,
  ): Promise<number> {
    const { terminal } = this;
    const format = this.requireFormat();
    const recordFormat = RECORD_FORMATS.find((each) => each === format);
    const unsearched = { secret: 0, encrypted: 0 };
    const selection = selectionOf(flags);
    if (selection !== undefined && key !== '') {
      throw badArguments('a selection of Kubernetes objects excludes --prefix');
    }
    const range = selection
      ? selectionScope(selection)
      : keyRange(key, undefined, { prefix: isPrefix, 'from-key': false });
    const decoding = await decodeOptions(flags);
    const search: SearchOptions = {
      pattern,
      range,
      decoding,
      isLiteral: flags['fixed-strings'],
      ignoresCase: flags['ignore-case'],
      within: flags['keys-only'] ? 'keys' : flags['values-only'] ? 'values' : 'both',
      onUnsearched: (reason) => unsearched[reason]++,
      onProgress: keyProgress(terminal, format),
    };
    // Refuse an invalid pattern before a backup is fetched.
    compilePattern(search);
    const since = momentOf(flags.since, '--since');
    const reading = { readsChanges: flags.history || since !== undefined };
    const { request, wanted } = await stateRequest(names, { terminal, flags, format }, reading);
    const textOf = (match: SearchMatch): string =>
      recordFormat === undefined ? linesOf(match, flags) : recordOf(match, recordFormat);
    let count = 0;
    await this.withKeys([request], range, async ([source]) => {
      const context = { ...selection, terminal, decoding };
      // The end of a history may lie in a gap, or after the last backup.
      const end = flags.history && source.parts ? wanted.state.revision : undefined;
      const revision = end ?? (await pastRevision(source, wanted, context));
      const from = await firstRevision(source, since, context);
      const whole = { ...search, revision, history: flags.history ? { from } : undefined };
      for (const each of selection ? await searchesOf(source, selection, whole) : [whole]) {
        for await (const all of searchKeys(source, each)) {
          const matches = all.filter(({ keyValue }) => keyValue.modRevision >= from);
          count += matches.length;
          await writeOutput(terminal, mapped(matches, textOf));
        }
      }
      if (flags.history) terminal.error(lostVersions(await source.revisions(), from, revision));
      await this.tellDamage(source);
      for (const line of unsearchedLines(unsearched)) terminal.error(`${line}\n`);
      requireAllBackups(source);
    });
    requireDecrypted(decoding);
    if (selection !== undefined) requireDecided(selection);
    return count;
  }
}

function lostVersions(revisions: SourceRevisions, from: number, to = revisions.current): string {
  const { compacted } = revisions;
  const oldest =
    compacted > from ? `versions that ended before revision ${compacted} are compacted\n` : '';
  const gaps = gapsIn(revisions, from, to).map(
    (gap) => `versions that began and ended within ${spanText(gap)} are in no backup\n`,
  );
  return oldest + gaps.join('');
}

/** Narrows a search to some Kubernetes objects. */
async function searchesOf(
  source: KeySource,
  selection: Selection,
  whole: SearchOptions,
): Promise<SearchOptions[]> {
  const { revision, history, decoding = {} } = whole;
  const keys = await selectKeys(
    [{ source, revision: history ? undefined : revision }],
    selection,
    decoding,
  );
  requireKnownKinds(keys);
  const { selector } = keys;
  const isWanted: SearchOptions['isWanted'] = (keyValue) =>
    selector.select(keyValue.key) !== undefined && matchesContent(selection, keyValue, decoding);
  // The objects of a history may lie in directories that are empty now.
  const ranges = history ? [prefixRange(Buffer.from(selector.prefix))] : keys.ranges;
  const pinned = revision ?? (await source.revisions()).current;
  return ranges.map((range) => ({ ...whole, range, revision: pinned, isWanted }));
}

function linesOf({ keyValue, lines, moreLines }: SearchMatch, flags: Values): string {
  const name = shownKey(keyValue.key) + (flags.history ? `@${keyValue.modRevision}` : '');
  if (flags.list || lines.length === 0) return `${name}\n`;
  const texts = lines.map(({ text }) => plainText(Buffer.from(text)) ?? quoteGo(text));
  if (moreLines > 0) texts.push(`(matching lines that are not shown: ${moreLines})`);
  return texts.map((text) => `${name}: ${text}\n`).join('');
}

function recordOf(match: SearchMatch, format: RecordFormat): string {
  const { keyValue, inKey, lines, moreLines } = match;
  const record = plainObject([
    ...keyFields(keyValue.key, format),
    ['mod_revision', keyValue.modRevision],
    ['in_key', inKey],
    ['lines', lines.map(({ number, text }) => ({ number, text }))],
    ['more_lines', moreLines],
  ]);
  return recordText(record, format);
}
