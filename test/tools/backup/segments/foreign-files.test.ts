/** A sound file in the wrong place must not stand in for the right one, or changes go unseen. */

import { expect, it } from 'vitest';
import type { Segment } from '../../../../src/tools/backup/segments/segment.js';
import {
  decodeSegment,
  segmentContent,
} from '../../../../src/tools/backup/segments/segment-content.js';
import {
  encodeExtract,
  encodeIndex,
  SegmentIndex,
} from '../../../../src/tools/backup/segments/segment-index.js';

const HEADER = { clusterId: 'c', backup: 'name', firstRevision: 2, lastRevision: 3 };
const SEGMENT = { file: 'changes', bytes: 100 } as Segment;

const joined = (chunks: Iterable<Buffer>): Buffer => Buffer.concat([...chunks]);

it.each([{ file: 'other' }, { bytes: 101 }])('an index is refused for a file with %j', (fields) => {
  const content = joined(encodeIndex(SEGMENT, HEADER, [], undefined));
  expect(new SegmentIndex(content, SEGMENT).header).toMatchObject(HEADER);
  expect(() => new SegmentIndex(content, { ...SEGMENT, ...fields })).toThrow('another file');
});

it('an extract is refused unless the index has its hash', () => {
  const extract = joined(encodeExtract(HEADER, []));
  const { sha256 } = JSON.parse(extract.toString());
  const indexWith = (hash: string) =>
    new SegmentIndex(joined(encodeIndex(SEGMENT, HEADER, [], hash)), SEGMENT);
  expect(indexWith(sha256).decodeExtract(extract).header).toMatchObject(HEADER);
  expect(() => indexWith('other').decodeExtract(extract)).toThrow('another index');
});

it('changes in a later format are not read as if they had this one', () => {
  expect(decodeSegment(joined(segmentContent(HEADER, []))).header).toMatchObject(HEADER);
  expect(() => decodeSegment(joined(segmentContent(HEADER, [], 1000)))).toThrow('a later etcdkit');
});
