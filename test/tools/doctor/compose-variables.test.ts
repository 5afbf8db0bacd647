import { expect, it } from 'vitest';
import {
  composeVariables,
  skippedLines,
} from '../../../src/tools/doctor/collect/settings/compose-variables.js';

const outer = composeVariables('.env', `O=outer\nP: \${O}-p\nBOTH=outer\nV=inherited`);
const earlier = composeVariables('first.env', 'FIRST=1');

// The values are those that `docker compose config` of Compose 5.5.1 prints.
it.each([
  ['V: 900', '900'],
  ['export V = x y # c', 'x y'],
  ['V=a#b', 'a#b'],
  ['V= # c', '# c'],
  ['V=', ''],
  ['V', 'inherited'],
  [String.raw`V="a\tb\"c\$O $O \\ \q" # c`, 'a\tb"c$O outer \\ \\q'],
  [String.raw`V='$O \' x'`, "$O ' x"],
  ['V="a\nb"', 'a\nb'],
  ['V=a\\\nW=b', 'a\\'],
  ['V=a"b"c', 'a"b"c'],
  ['V=$$O', '$O'],
  ['BOTH=inner\nV=$BOTH', 'outer'],
  [`V=\${FIRST}-\${P:-x}`, '1-outer-p'],
])('reads %j as Compose does', (text, value) => {
  const variables = composeVariables('member.env', text, { outer, earlier });
  expect(variables.find(({ name }) => name === 'V')?.value).toBe(value);
  expect(skippedLines(text)).toEqual([]);
});

it("tells which values rest on a variable that Compose's shell may have", () => {
  const variables = composeVariables('member.env', `A=\${UNSET:-1}\nB=$A\nC=2`);
  expect(variables.map(({ assumedUnset }) => assumedUnset)).toEqual([['UNSET'], ['UNSET'], []]);
});
