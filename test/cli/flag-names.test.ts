import { readdirSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { Flags } from '../../src/base/flags/declaration.js';
import { parseArguments } from '../../src/cli/args/flag-set.js';
import type { BaseCommand } from '../../src/cli/bases/base-command.js';
import { readOnlyCommand } from '../../src/cli/serve/read-only/serve-read-only.js';
import { sourceAndIndex } from '../../src/cli/sources/log-flags.js';
import { chosenRevisions, REVISION_FLAGS } from '../../src/cli/wal/revision-range.js';
import WalFollow from '../../src/commands/wal/follow.js';
import WalReplay from '../../src/commands/wal/replay.js';
import { runLine } from '../support/run-command.js';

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

describe('a second name of a flag', () => {
  it.each([
    ['history', 'since-time', 'since'],
    ['history', 'last', 'limit'],
    ['wal grep', 'data-dir', 'from'],
  ])('%s --%s means --%s', (words, alias, name) => {
    expect(parse(words, `--${alias}`, '7')).toEqual(parse(words, `--${name}=7`));
    expect(commands.get(words)?.flags).not.toHaveProperty([alias]);
  });

  it('wal follow and wal replay take a number in --from as --start-index', () => {
    for (const { flags } of [WalFollow, WalReplay]) {
      const read = (...argv: string[]) => sourceAndIndex(parseArguments(flags, argv));
      expect(read('--from', '7')).toEqual(read('--start-index=7'));
      expect(read('--from', './7')).toEqual({ source: './7', index: undefined });
      expect(() => read('--from=7', '--start-index=8')).toThrow('contradict');
    }
  });

  it('is named in errors as it was typed', () => {
    expect(() => parse('history', '--last=x')).toThrow('invalid argument "x" for "--last" flag');
  });

  it('must not contradict the first name', () => {
    expect(() => parse('history', '--last=5', '--limit=6')).toThrow(
      '--last is the same flag, and is set to 5',
    );
    expect(parse('history', '--last=5', '--limit=5').flags.limit).toBe(5n);
    expect(parse('history', '--limit=5', '--limit=6').flags.limit).toBe(6n);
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

it('serve --read-only separates the flags of its source from those of the server', () => {
  const command = (name: string) => readOnlyCommand(['--read-only=f', name, '7', '--debug']);
  expect(command('--rev')).toMatchObject({ sourceFlags: { rev: 7 }, flags: ['--debug'] });
  expect(command('-rev')).toEqual(command('--rev'));
});

it.each([
  ['undelete /a', '--at 7', '--rev 7'],
  ['undelete /a', '--at 10m', '--time 10m'],
  ['get /a', '--at-rev 7', '--rev 7'],
  ['backup restore backups', '--to-revision 7', '--rev 7'],
  ['backup restore backups --data-dir new', '--to-time 14:05', '--time 14:05'],
  ['history /a', '--to 7', '--end-rev 7'],
  ['history /a', '--encryption-config keys.yaml', '--encryption-provider-config keys.yaml'],
])('%s refuses %s, and suggests %s', async (command, typed, meant) => {
  const endpoints = '--endpoints 127.0.0.1:1';
  const { exitCode, stderr } = await runLine(
    'etcdkit',
    `${command} ${typed} ${endpoints}`.split(' '),
  );
  expect(exitCode).not.toBe(0);
  expect(String(stderr)).toBe(
    `Error: unknown flag: ${typed.split(' ')[0]}\nDid you mean:\n  etcdkit ${command} ${meant} ${endpoints}\n`,
  );
  expect(() => parse(command.replace(/ (\/a|backups).*/, ''), ...meant.split(' '))).not.toThrow();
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
