/** Kubernetes Secrets as an API server stores them, and a search for their contents in a text. */

import { BinaryWriter } from '../../src/protocol/proto/wire/writer.js';

/** Encodes a message whose fields are all length-delimited. */
export function message(...fields: readonly (readonly [number, string | Buffer])[]): Buffer {
  const writer = new BinaryWriter();
  for (const [number, bytes] of fields) writer.uint32((number << 3) | 2).bytes(Buffer.from(bytes));
  return Buffer.from(writer.finish());
}

const APPLIED = 'kubectl.kubernetes.io/last-applied-configuration';

export function protobufSecret(name: string, password: string): Buffer {
  const applied = JSON.stringify({ stringData: { password } });
  const metadata = message(
    [1, name],
    [2, ''],
    [3, 'shop'],
    [5, `uid-${name}`],
    [11, message([1, 'app'], [2, 'web'])],
    [12, message([1, APPLIED], [2, applied])],
  );
  const secret = message(
    [1, metadata],
    [2, message([1, 'password'], [2, password])],
    [3, 'Opaque'],
  );
  const type = message([1, 'v1'], [2, 'Secret']);
  return Buffer.concat([Buffer.from('k8s\0'), message([1, type], [2, secret], [3, ''], [4, ''])]);
}

export function jsonSecret(name: string, password: string): Buffer {
  const annotations = { [APPLIED]: JSON.stringify({ stringData: { password } }) };
  const metadata = { name, namespace: 'shop', uid: `uid-${name}`, annotations };
  const data = { password: btoa(password) };
  return Buffer.from(JSON.stringify({ kind: 'Secret', apiVersion: 'v1', metadata, data }));
}

export function cborSecret(name: string, password: string): Buffer {
  const text = (each: string) => Buffer.concat([Buffer.of(0x40 + each.length), Buffer.from(each)]);
  const map = (members: Record<string, Buffer>) =>
    Buffer.concat([
      Buffer.of(0xa0 + Object.keys(members).length),
      ...Object.entries(members).flatMap(([field, value]) => [text(field), value]),
    ]);
  const secret = map({
    data: map({ password: Buffer.concat([Buffer.of(0xd6), text(password)]) }),
    kind: text('Secret'),
    metadata: map({ name: text(name), namespace: text('shop') }),
    apiVersion: text('v1'),
  });
  return Buffer.concat([Buffer.of(0xd9, 0xd9, 0xf7), secret]);
}

/** Whether a text has a word: as it is, in hexadecimal, or below up to two layers of base64. */
export function reveals(text: string, word: string, layers = 2): boolean {
  if (text.includes(word) || text.includes(Buffer.from(word).toString('hex'))) return true;
  return (
    layers > 0 &&
    [...text.matchAll(/[A-Za-z0-9+/]{12,}/g)].some(([run]) =>
      [0, 1, 2, 3].some((start) =>
        reveals(Buffer.from(run.slice(start), 'base64').toString('latin1'), word, layers - 1),
      ),
    )
  );
}
