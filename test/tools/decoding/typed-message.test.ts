import { expect, it } from 'vitest';
import { BinaryWriter } from '../../../src/protocol/proto/wire/writer.js';
import { typeOfKind } from '../../../src/tools/decoding/schema.js';
import { typedMessage } from '../../../src/tools/decoding/typed-message.js';
import { Damage } from '../../../src/tools/decoding/wire-fields.js';

const text = (number: number, value: string): Uint8Array =>
  new BinaryWriter()
    .uint32(8 * number + 2)
    .string(value)
    .finish();
const onNode = (name: string): Uint8Array => text(10, name);

function pod(spec: Uint8Array, phase = 'Running'): Buffer {
  const writer = new BinaryWriter().uint32(18).bytes(spec).uint32(26).bytes(text(1, phase));
  return Buffer.from(writer.finish());
}

function decode(message: Buffer, onUnknownField?: (field: string) => void) {
  const damage = new Damage(message);
  const object = typedMessage(typeOfKind('v1', 'Pod') ?? '', message, { damage, onUnknownField });
  return { object, damage: damage.text };
}

it('decodes a part once if two versions of an object have it', () => {
  const before = decode(pod(onNode('a'), 'Pending')).object;
  const after = decode(pod(onNode('a'))).object;
  expect(after.spec).toBe(before.spec);
  expect(after.status).toEqual({ phase: 'Running' });
});

it('decodes a part anew if its memory has been reused for other bytes', () => {
  const memory = pod(onNode('b'));
  decode(memory);
  pod(onNode('c')).copy(memory);
  expect(decode(memory).object.spec).toMatchObject({ nodeName: 'c' });
});

it('reports the damage and the unknown fields of a part each time', () => {
  const damaged = pod(onNode('long').subarray(0, -1));
  for (const { damage } of [decode(damaged), decode(damaged)]) expect(damage).toMatch(/truncated/);
  const newer = pod(text(999, 'x'));
  const unknown: string[] = [];
  decode(newer);
  decode(newer, (field) => unknown.push(field));
  expect(unknown).toEqual([expect.stringContaining('field 999')]);
});
