import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { titleOf } from '../../bench/breadth/row.js';
import { ROWS, WITHOUT_ROW } from '../../bench/breadth/rows.js';
import * as tools from '../../src/tools.js';

const COMMANDS = readdirSync('src/commands', { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('.ts'))
  .map((path) => path.slice(0, -'.ts'.length).replace(/[\\/]/g, ' '));

function hasRow(start: string): boolean {
  return ROWS.some(({ command }) => `${command} `.startsWith(`${start} `));
}

describe('bench/breadth/', () => {
  test('has a row for each command, or says why not', () => {
    expect(COMMANDS).toContain('bbolt surgery meta update');
    const without = COMMANDS.filter((name) => !hasRow(`etcdkit ${name}`));
    expect(without.sort()).toEqual(Object.keys(WITHOUT_ROW).sort());
  });

  test('has a row for each exported tool', () => {
    const names = Object.entries(tools)
      .filter(([, value]) => !(value.prototype instanceof Error))
      .map(([name]) => name);
    const called = ROWS.flatMap(({ command }) => /^library (\w+)/.exec(command)?.[1] ?? []);
    expect(new Set(called)).toEqual(new Set(names));
  });

  test('has a row for each route of the UI', () => {
    const api = readFileSync('src/cli/ui/page/api.ts', 'utf8');
    const names = /interface Answers \{[^}]*/.exec(api)?.[0].match(/(?<=readonly )\w+/g);
    const asked = ROWS.flatMap(({ routes = [] }) => routes.map((route) => route.split('?')[0]));
    expect(new Set(asked)).toEqual(new Set(names));
  });

  test('has no row for a command that does not exist', () => {
    const starts = ['library ', ...COMMANDS.map((name) => `etcdkit ${name} `)];
    const unknown = ROWS.filter(
      ({ command }) => !starts.some((at) => `${command} `.startsWith(at)),
    );
    expect(unknown).toEqual([]);
  });

  test('has no two rows with the same title', () => {
    const titles = ROWS.map(titleOf);
    expect(titles.filter((title, at) => titles.indexOf(title) !== at)).toEqual([]);
  });
});
