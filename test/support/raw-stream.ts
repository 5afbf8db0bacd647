import { type ClientHttp2Session, type ClientHttp2Stream, connect } from 'node:http2';
import { MessageDecoder } from '../../src/client/transport/message-decoder.js';
import { frameMessage } from '../../src/protocol/grpc/framing/message-prefix.js';
import type { RpcDefinition } from '../../src/protocol/proto/services.js';

/** A bidirectional stream on its own connection. Tests control when its responses are read. */
export class RawStream<Request, Response> {
  readonly #session: ClientHttp2Session;
  readonly #stream: ClientHttp2Stream;
  readonly #definition: RpcDefinition<Request, Response, 'bidiStream'>;
  readonly #responses: Response[] = [];
  #wake: () => void = () => {};
  /**
   * Resolves with `grpc-status` when the server ends the stream, or with `lost` if the connection
   * ends without a status.
   */
  readonly status: Promise<string>;

  constructor(url: string, definition: RpcDefinition<Request, Response, 'bidiStream'>) {
    this.#definition = definition;
    this.#session = connect(url);
    this.#stream = this.#session.request(
      {
        ':method': 'POST',
        ':path': definition.path,
        'content-type': 'application/grpc',
        te: 'trailers',
      },
      { endStream: false },
    );
    const decoder = new MessageDecoder(2 ** 31 - 1);
    this.#stream.on('data', (chunk: Buffer) => {
      decoder.push(chunk, (message) => this.#responses.push(definition.response.decode(message)));
      this.#wake();
    });
    this.#stream.on('error', () => this.#session.destroy());
    this.#session.on('error', () => this.#session.destroy());
    this.status = new Promise((resolve) => {
      const take = (headers: Record<string, unknown>): void => {
        if (headers['grpc-status'] !== undefined) resolve(String(headers['grpc-status']));
      };
      this.#stream.on('response', take);
      this.#stream.on('trailers', take);
      this.#stream.on('close', () => resolve('lost'));
    });
  }

  send(request: Partial<Request>): void {
    const { request: codec } = this.#definition;
    this.sendBytes(codec.encode(codec.create(request)).finish());
  }

  /** Sends raw message bytes, which lets a test send a malformed message. */
  sendBytes(message: Uint8Array): void {
    this.#stream.write(frameMessage(message));
  }

  halfClose(): void {
    this.#stream.end();
  }

  pause(): void {
    this.#stream.pause();
  }

  resume(): void {
    this.#stream.resume();
  }

  /** Waits for the next response. */
  async next(): Promise<Response> {
    for (;;) {
      const response = this.#responses.shift();
      if (response !== undefined) return response;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  close(): void {
    this.#session.destroy();
  }
}
