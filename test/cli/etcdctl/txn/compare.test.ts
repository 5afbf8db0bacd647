import { describe, expect, it } from 'vitest';
import { parseCompare } from '../../../../src/cli/etcdctl/txn/compare.js';
import { CommandFailure } from '../../../../src/cli/exit.js';

/** An id with one reading costs no request. */
const neverAsked = () => Promise.reject(new Error('the cluster was asked'));

describe('parseCompare', () => {
  it.each([
    ['ver("k") > "3"', 1, 0, { $case: 'version', value: 3 }],
    ['version("k") = "-1"', 0, 0, { $case: 'version', value: -1 }],
    ['c("k") < "3"', 2, 1, { $case: 'createRevision', value: 3 }],
    ['m("k") != "3"', 3, 2, { $case: 'modRevision', value: 3 }],
    ['mod( "k")   =\t"3" and more', 0, 2, { $case: 'modRevision', value: 3 }],
    ['val(`k`) = "a\\x00\\"b"', 0, 3, { $case: 'value', value: Buffer.from('a\0"b') }],
    ['lease("k") = "0"', 0, 4, { $case: 'lease', value: 0n }],
    ['lease("k") = "75d9a28759684106"', 0, 4, { $case: 'lease', value: 0x75d9a28759684106n }],
    ['lease("k") = "0000000000000255"', 0, 4, { $case: 'lease', value: 0x255n }],
    ['lease("k") = "8491997274588070150"', 0, 4, { $case: 'lease', value: 0x75d9a28759684106n }],
    ['lease("k") = "8491997274588070"', 0, 4, { $case: 'lease', value: 8491997274588070n }],
  ])('parses %s', async (line, result, target, targetUnion) => {
    expect(await parseCompare(line, neverAsked)).toEqual({
      result,
      target,
      targetUnion,
      key: Buffer.from('k'),
      rangeEnd: Buffer.alloc(0),
    });
  });

  it.each([
    ['nonsense', 'malformed comparison: nonsense'],
    ['val("k")="v"', 'malformed comparison: val("k")="v"; got val("k")  ""'],
    ['val(k) = "v"', 'malformed comparison: val(k) = "v"; got val("")  ""'],
    ['val("k") = v', 'malformed comparison: val("k") = v; got val("k") = ""'],
    ['size("k") = "1"', 'malformed comparison: size("k") = "1" (unknown target size)'],
    ['val("k") >= "1"', 'malformed comparison: val("k") >= "1" (unknown operator >=)'],
    ['ver("k") = "x"', 'invalid txn compare request: ver("k") = "x"'],
    ['toString("k") = "x"', 'malformed comparison: toString("k") = "x" (unknown target toString)'],
    ['lease("k") = "x"', 'invalid txn compare request: lease("k") = "x"'],
  ])('rejects %s', async (line, message) => {
    await expect(parseCompare(line, neverAsked)).rejects.toThrow(new CommandFailure(3, message));
  });

  it('reads both printed forms of the ids of every member', async () => {
    // etcd puts the low bits of the member's id before the time and a counter.
    const misread = [];
    for (let member = 0n; member < 0x8000n; member++) {
      const id = (member << 48n) | 0x9234_5678_9012n;
      for (const form of [id.toString(16).padStart(16, '0'), `${id}`]) {
        const line = `lease("k") = "${form}"`;
        const { targetUnion } = await parseCompare(line, async (asked) => asked === id);
        if (targetUnion?.value !== id) misread.push(form);
      }
    }
    expect(misread).toEqual([]);
  });
});
