import { readFileSync } from 'node:fs';
import { Client, credentials } from '@grpc/grpc-js';
import type { MessageCodec } from '../../src/protocol/proto/wire/message.js';
import type { ServerAccess } from '../load/job.js';

const DEADLINE_MILLIS = 10_000;

/** Returns a client of grpc-js for a server of the benchmark. */
export function grpcClient(port: number, { tls }: ServerAccess): Client {
  const address = `127.0.0.1:${port}`;
  if (tls === undefined) return new Client(address, credentials.createInsecure());
  const certificate = readFileSync(tls.certFile);
  const security = credentials.createSsl(certificate, readFileSync(tls.keyFile), certificate);
  // The library would send the IP address as the server's name, which Node.js refuses.
  return new Client(address, security, { 'grpc.ssl_target_name_override': 'localhost' });
}

/** Makes a call with an encoded request. Rejects if there is no response in time. */
export function unaryCall<Response>(
  client: Client,
  method: string,
  request: Buffer,
  codec: Pick<MessageCodec<Response>, 'decode'>,
  deadlineMillis: number = DEADLINE_MILLIS,
): Promise<Response> {
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(
      method,
      (message: Buffer) => message,
      (bytes: Buffer) => codec.decode(bytes),
      request,
      { deadline: Date.now() + deadlineMillis },
      (error, response) => {
        if (error === null) resolve(response as Response);
        else reject(error);
      },
    );
  });
}
