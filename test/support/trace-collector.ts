import { Server, ServerCredentials } from '@grpc/grpc-js';
import { fields } from './protobuf-fields.js';

const EXPORT = '/opentelemetry.proto.collector.trace.v1.TraceService/Export';

type AttributeValue = string | number | boolean | undefined;
type Attributes = Readonly<Record<string, AttributeValue>>;

/** A span as the collector received it; ids are hexadecimal. */
export interface CollectedSpan {
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId: string;
  readonly name: string;
  /** As in OTLP: 1 internal, 2 server, 3 client. */
  readonly kind: number;
  readonly attributes: Attributes;
  readonly events: readonly { readonly name: string; readonly attributes: Attributes }[];
  /** As in OTLP: 0 unset, 1 ok, 2 error. */
  readonly statusCode: number;
  /** The attributes of the process that sent the span. */
  readonly resource: Attributes;
}

/** A collector of OpenTelemetry traces that keeps all spans. */
export class TraceCollector {
  readonly spans: CollectedSpan[] = [];
  readonly #server: Server;
  /** `127.0.0.1:<port>`. */
  readonly address: string;

  private constructor(server: Server, port: number) {
    this.#server = server;
    this.address = `127.0.0.1:${port}`;
  }

  /** Starts a collector on a free loopback port. */
  static async start(): Promise<TraceCollector> {
    const server = new Server();
    let collector: TraceCollector | undefined;
    const definition = {
      path: EXPORT,
      requestStream: false,
      responseStream: false,
      requestSerialize: (bytes: Buffer) => bytes,
      requestDeserialize: (bytes: Buffer) => bytes,
      responseSerialize: (bytes: Buffer) => bytes,
      responseDeserialize: (bytes: Buffer) => bytes,
    };
    server.addService(
      { export: definition },
      {
        export: ({ request }: { request: Buffer }, done: (error: null, reply: Buffer) => void) => {
          collector?.spans.push(...readSpans(request));
          done(null, Buffer.alloc(0));
        },
      },
    );
    const port = await new Promise<number>((resolve, reject) => {
      server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) => {
        if (error === null) resolve(bound);
        else reject(error);
      });
    });
    collector = new TraceCollector(server, port);
    return collector;
  }

  stop(): void {
    this.#server.forceShutdown();
  }
}

/** Reads an ExportTraceServiceRequest. */
function readSpans(request: Buffer): CollectedSpan[] {
  const spans: CollectedSpan[] = [];
  for (const resourceSpans of fields(request).bytes(1)) {
    const parts = fields(resourceSpans);
    const [resource] = parts.bytes(1);
    const owner = resource === undefined ? {} : attributes(fields(resource).bytes(1));
    for (const scopeSpans of parts.bytes(2)) {
      for (const span of fields(scopeSpans).bytes(2)) spans.push(readSpan(span, owner));
    }
  }
  return spans;
}

function readSpan(bytes: Buffer, resource: Attributes): CollectedSpan {
  const span = fields(bytes);
  const hex = (field: number): string => span.bytes(field)[0]?.toString('hex') ?? '';
  const [status] = span.bytes(15);
  return {
    traceId: hex(1),
    spanId: hex(2),
    parentSpanId: hex(4),
    name: span.text(5),
    kind: span.number(6),
    attributes: attributes(span.bytes(9)),
    events: span.bytes(11).map((event) => {
      const parts = fields(event);
      return { name: parts.text(2), attributes: attributes(parts.bytes(3)) };
    }),
    statusCode: status === undefined ? 0 : fields(status).number(3),
    resource,
  };
}

function attributes(entries: readonly Buffer[]): Attributes {
  return Object.fromEntries(
    entries.map((entry) => {
      const { text, bytes } = fields(entry);
      const [value] = bytes(2);
      return [text(1), value === undefined ? undefined : anyValue(value)];
    }),
  );
}

function anyValue(bytes: Buffer): AttributeValue {
  const value = fields(bytes);
  if (value.has(1)) return value.text(1);
  if (value.has(2)) return value.number(2) !== 0;
  return value.has(3) ? value.number(3) : undefined;
}
