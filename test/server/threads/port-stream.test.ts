import { once } from 'node:events';
import { MessageChannel } from 'node:worker_threads';
import { expect, it } from 'vitest';
import { PortStream } from '../../../src/server/threads/port-stream.js';

function pair(): [PortStream, PortStream] {
  const { port1, port2 } = new MessageChannel();
  return [new PortStream(port1), new PortStream(port2)];
}

it('carries bytes and the end of the stream in both directions', async () => {
  const [left, right] = pair();
  right.pipe(right);
  const sent = Buffer.alloc(300_000, 'abc');
  for (let at = 0; at < sent.length; at += 70_000) left.write(sent.subarray(at, at + 70_000));
  left.end();
  expect(Buffer.concat(await left.toArray()).equals(sent)).toBe(true);
});

it('waits for a slow reader', async () => {
  const [left, right] = pair();
  const chunk = Buffer.alloc(100_000);
  left.write(chunk);
  await once(right, 'readable');
  left.write(chunk);
  left.write(chunk);
  await new Promise((resolve) => setTimeout(resolve, 20));
  expect(left.writableLength).toBeGreaterThanOrEqual(chunk.length);
  left.end();
  expect(Buffer.concat(await right.toArray())).toHaveLength(3 * chunk.length);
  right.end();
});

it('closes both sides when one is destroyed', async () => {
  const [left, right] = pair();
  left.destroy();
  await once(right, 'close');
});

it('delivers the chunks that it has received before it closes', async () => {
  const [left, right] = pair();
  await new Promise((resolve) => left.write('last words', resolve));
  left.destroy();
  await new Promise((resolve) => setTimeout(resolve, 20));
  const chunks: Buffer[] = [];
  right.on('data', (chunk) => chunks.push(chunk));
  await once(right, 'close');
  expect(Buffer.concat(chunks).toString()).toBe('last words');
});
