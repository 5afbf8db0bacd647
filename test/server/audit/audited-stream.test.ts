import { expect, it } from 'vitest';
import { silentLogger } from '../../../src/base/logger.js';
import { MetricRegistry } from '../../../src/base/metrics/registry.js';
import type { ServerStream } from '../../../src/protocol/grpc/transport.js';
import { SERVICES } from '../../../src/protocol/proto/services.js';
import { auditedMethods } from '../../../src/server/audit/audit-log.js';
import { AuditQueue } from '../../../src/server/audit/audit-queue.js';
import { LineWriter } from '../../../src/server/audit/line-writer.js';
import { auditMetrics } from '../../../src/server/metrics/service-metrics.js';
import { ManualClock } from '../../support/manual-clock.js';

const { kv, lease, watch } = SERVICES;

/** A stream of one request. */
function streamOf(method: string, request: Buffer): ServerStream {
  return {
    context: {
      method,
      metadata: { get: () => undefined },
      peer: '10.0.0.1:77',
      deadlineMillis: undefined,
      signal: new AbortController().signal,
    },
    onMessage: (listener) => listener(request),
    onHalfClose() {},
    onClose() {},
    onDrain() {},
    send: () => true,
    end() {},
  };
}

it.each([kv.rangeStream, lease.leaseKeepAlive, watch.watch])(
  'counts the bytes of both parts of a message that is sent in two parts: $path',
  async ({ path, kind }) => {
    let text = '';
    const clock = new ManualClock();
    const queue = new AuditQueue({
      clock,
      logger: silentLogger,
      metrics: auditMetrics(new MetricRegistry()),
      timeoutMillis: 7000,
      sink: new LineWriter({
        async append(lines) {
          text += lines.toString();
          return lines.length;
        },
        async close() {},
      }),
    });
    const handle = (stream: ServerStream): void => {
      stream.onMessage(() => {});
      stream.send(Buffer.of(0x0a, 0), Buffer.alloc(1000));
      stream.end();
    };
    const [served] = auditedMethods([{ path, kind, handle }], { queue, clock, reads: true });
    if (served === undefined || served.kind === 'unary') throw new Error('not a stream');
    served.handle(streamOf(path, Buffer.alloc(0)));
    await queue.close();
    const last = text.trimEnd().split('\n').at(-1) ?? '';
    expect(JSON.parse(last)).toMatchObject({ response_bytes: 1002, code: 'OK' });
  },
);
