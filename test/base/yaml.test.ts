import { describe, expect, it } from 'vitest';
import { isPrintable } from '../../src/base/go-format.js';
import type { PlainValue } from '../../src/base/plain-value.js';
import { toYaml } from '../../src/base/yaml.js';

describe('YAML', () => {
  it.each<[string, PlainValue, string]>([
    [
      'lists in lists',
      [['a', ['b']], [], {}, { b: [1, 2], a: null }],
      '- - a\n  - - b\n- []\n- {}\n- a: null\n  b:\n  - 1\n  - 2\n',
    ],
    [
      'names in the order of their numbers',
      { a10: 1, a9: 2, a_: 3, B: 4, 10: 5, 9: 6 },
      '"9": 6\n"10": 5\nB: 4\na_: 3\na9: 2\na10: 1\n',
    ],
    [
      'names and texts of several lines',
      { 'a\nb': { c: ['d'] }, plain: 'x\n\n' },
      '? |-\n  a\n  b\n: c:\n  - d\nplain: |+\n  x\n\n',
    ],
    [
      'numbers with all digits',
      [0.5, 1e300, 18446744073709551615n, -3, true],
      '- 0.5\n- 1e+300\n- 18446744073709551615\n- -3\n- true\n',
    ],
  ])("contains %s as Kubernetes' tools write them", (_name, value, text) => {
    expect(toYaml(value)).toBe(text);
  });

  it('can keep the order of the top-level keys', () => {
    expect(toYaml({ b: { d: 1, c: 2 }, a: 3 }, { keepOrder: true })).toBe(
      'b:\n  c: 2\n  d: 1\na: 3\n',
    );
  });

  it('has no character that a terminal could interpret', () => {
    const characters = Array.from({ length: 0x3000 }, (_, code) => String.fromCharCode(code));
    const controls = characters.filter((each) =>
      /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/u.test(each),
    );
    expect(controls.length).toBeGreaterThan(70);
    for (const each of controls) {
      const lines = toYaml({ [`a${each}`]: each }).split('\n');
      expect(lines.every(isPrintable), JSON.stringify(each)).toBe(true);
    }
  });
});
