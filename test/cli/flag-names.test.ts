import { readdirSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { Flags } from '../../src/base/flags/declaration.js';
import { parseArguments } from '../../src/cli/frame/args/flag-set.js';
import type { BaseCommand } from '../../src/cli/frame/bases/base-command.js';
import { readOnlyCommand } from '../../src/cli/serve/read-only/serve-read-only.js';
import { sourceAndIndex } from '../../src/cli/wal/log-flags.js';
import { chosenRevisions, REVISION_FLAGS } from '../../src/cli/wal/revision-range.js';
import WalFollow from '../../src/commands/wal/follow.js';
import WalReplay from '../../src/commands/wal/replay.js';

const DIRECTORY = new URL('../../src/commands/', import.meta.url);
const commands = new Map<string, typeof BaseCommand>();
for (const file of readdirSync(DIRECTORY, { recursive: true, encoding: 'utf8' })) {
  if (!file.endsWith('.ts')) continue;
  const module = await import(new URL(file, DIRECTORY).href);
  commands.set(file.slice(0, -3).replaceAll('/', ' '), module.default);
}

function parse(words: string, ...argv: string[]) {
  const flags: Flags = commands.get(words)?.flags ?? {};
  return parseArguments(flags, argv);
}

describe('an earlier name of a flag', () => {
  it.each([
    ['undelete', 'at', 'rev'],
    ['undelete', 'to-revision', 'rev'],
    ['backup restore', 'to-revision', 'rev'],
    ['backup restore', 'to-time', 'time'],
    ['history', 'to', 'end-rev'],
  ])('%s --%s means --%s', (words, earlier, name) => {
    expect(parse(words, `--${earlier}`, '7')).toEqual(parse(words, `--${name}=7`));
    expect(commands.get(words)?.flags).not.toHaveProperty([earlier]);
  });

  it('wal follow and wal replay take a number in --from as --start-index', () => {
    for (const { flags } of [WalFollow, WalReplay]) {
      const read = (...argv: string[]) => sourceAndIndex(parseArguments(flags, argv));
      expect(read('--from', '7')).toEqual(read('--start-index=7'));
      expect(read('--from', './7')).toEqual({ source: './7', index: undefined });
      expect(() => read('--from=7', '--start-index=8')).toThrow('contradict');
    }
  });

  it('works with serve --read-only', () => {
    const command = (name: string) => readOnlyCommand(['--read-only=f', name, '7', '--debug']);
    expect(command('--rev')).toMatchObject({ sourceFlags: { rev: 7 }, flags: ['--debug'] });
    expect(command('--at-rev')).toEqual(command('--rev'));
    expect(command('-to-revision')).toEqual(command('--rev'));
  });

  it('is named in errors as it was typed', () => {
    expect(() => parse('undelete', '--at=x')).toThrow('invalid argument "x" for "--at" flag');
  });

  it('must not contradict the current name', () => {
    expect(() => parse('undelete', '--at=5', '--rev=6')).toThrow(
      '--at is the same flag, and is set to 5',
    );
    expect(parse('undelete', '--at=5', '--rev=5').flags.rev).toBe(5);
    expect(parse('undelete', '--rev=5', '--rev=6').flags.rev).toBe(6);
  });

  it('is not the name of another flag', () => {
    for (const [words, { flags }] of commands) {
      const names = Object.entries(flags).flatMap(([name, flag]) => [
        name,
        ...(flag.aliases ?? []),
      ]);
      expect(names, words).toEqual([...new Set(names)]);
    }
  });
});

describe('a range of revisions', () => {
  const range = (...argv: string[]) => chosenRevisions(parseArguments(REVISION_FLAGS, argv).flags);

  it.each([
    [['--start-rev=3', '--end-rev=5'], '3..5'],
    [['--start-rev=3'], '3..'],
    [['--end-rev=5'], '..5'],
  ])('%j is --rev %s', (argv, text) => {
    expect(range(...argv)).toEqual(range(`--rev=${text}`));
  });

  it('is refused if it is empty or given twice', () => {
    expect(() => range('--start-rev=5', '--end-rev=3')).toThrow('must not be below');
    expect(() => range('--rev=5', '--end-rev=7')).toThrow('--rev cannot be used with');
  });
});
