import { expect, it } from 'vitest';
import { AREAS, filesOf } from '../../scripts/mutation/areas.js';

it.each(Object.entries(AREAS))('the mutation area "%s" names existing files', (_, area) => {
  expect(filesOf(area.sources)).not.toEqual([]);
  expect(filesOf(area.tests)).not.toEqual([]);
});

it.each(['src/gone.ts', 'src/{index,gone}.ts', 'src/{index,{tools,gone}}.ts'])(
  'the pattern %s is an error',
  (pattern) => {
    expect(() => filesOf([pattern])).toThrow(/nothing matches src\/gone\.ts$/);
  },
);
