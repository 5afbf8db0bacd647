import { readdirSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type Document, parseDocument } from 'yaml';
import { parseYaml } from '../../src/base/bounded-yaml.js';
import { parseYamlDocument } from '../../src/base/go-yaml/document.js';
import { readConfigFile } from '../../src/cli/decoding/config-file.js';
import { parseLimits } from '../../src/server/limits/parse-limits.js';
import { readWritten } from '../../src/tools/decoding/merge/written-value.js';
import { structureOf } from '../../src/tools/read/changed-fields.js';
import { tempDir } from '../support/temp-dir.js';

const lines = (count: number, line: (at: number) => string): string =>
  Array.from({ length: count }, (_, at) => `${line(at)}\n`).join('');
/** Each value after `first` is `pattern`, with an alias of the value before in place of `@`. */
const chain = (count: number, first: string, pattern: string): string =>
  lines(count, (at) => `a${at}: &a${at} ${at ? pattern.replaceAll('@', `*a${at - 1}`) : first}`);

describe.each([
  ['nested brackets', `a: ${'['.repeat(20_000)}${']'.repeat(20_000)}`, '256 levels'],
  ['nested dashes', `a:\n${'- '.repeat(20_000)}x\nb: 1`, '256 levels'],
  ['nested maps', lines(300, (at) => `${' '.repeat(at)}a:`), '256 levels'],
  ['nesting by aliases', chain(300, 'x', '[@]'), '256 levels'],
  ['doubling aliases', chain(41, 'x', '[@,@]'), '2000000 characters'],
  ['doubling aliases of nothing', chain(41, '[]', '[@,@]'), '2000000 characters'],
  ['doubling merges', chain(41, '{}', '{<<: [@,@]}'), '2000000 characters'],
  ['many aliases', `a: &a x\nb: [${'*a,'.repeat(10_000)}]`, '10000 anchors and aliases'],
  ['a cycle', 'a: &a [*a]', 'contains itself'],
])('YAML with %s', (_, text, limit) => {
  it('is refused in a file, with the limit', async () => {
    const file = join(await tempDir(), 'file.yaml');
    await writeFile(file, text);
    await expect(readConfigFile(file)).rejects.toThrow(limit);
    expect(() => parseYamlDocument(text)).toThrow(limit);
    expect(() => parseLimits(Buffer.from(text))).toThrow(limit);
  });

  it('is plain text in a stored value', () => {
    expect([readWritten(text), structureOf(text)]).toEqual([undefined, undefined]);
  });
});

it('takes 256 levels, and not 257', () => {
  const errors = (levels: number) => parseYaml(`${'- '.repeat(levels)}x`, {}).errors.length;
  expect([errors(256), errors(257)]).toEqual([0, 1]);
});

it('keeps one error of many', () => {
  expect(parseYaml(`[${','.repeat(1000)}]`, {}).errors).toHaveLength(1);
});

it('agrees with the library within the limits', async () => {
  const piece = fc.constantFrom(
    ...['a: 1\n', 'b:\n', '  c: [1, 2]\n', '- x\n', '---\n', '...\n', '# c\n', ']', '"', '\t'],
    ...['d: &d {e: 1}\n', 'f: *d\n', '<<: *d\n', 'g: |\n  text\n'],
  );
  const shown = (document: Document) =>
    document.errors.length > 0 ? 'invalid' : document.toString({ verifyAliasOrder: false });
  const property = fc.property(fc.array(piece, { maxLength: 5 }), (pieces) => {
    const [text, options] = [pieces.join(''), { merge: true }];
    expect(shown(parseYaml(text, options))).toBe(shown(parseDocument(text, options)));
  });
  await fc.assert(property, { seed: 1, numRuns: 500 });
});

it("is the only source file that uses the library's parser", () => {
  const parser = /\b(parse\w*|Parser)\b[^;]*from 'yaml'|import\('yaml'\)/;
  const users = readdirSync('src', { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .filter((name) => {
      const imports = readFileSync(join('src', name), 'utf8').match(/(^import |import\()[^;]*;/gm);
      return imports?.some((statement) => parser.test(statement));
    });
  expect(users).toEqual([join('base', 'bounded-yaml.ts')]);
});
