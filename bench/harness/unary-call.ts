import { readFileSync } from 'node:fs';
import { type ChannelCredentials, type Client, credentials } from '@grpc/grpc-js';
import type { MessageCodec } from '../../src/protocol/proto/wire/message.js';
import type { ServerAccess } from '../load/job.js';

const DEADLINE_MILLIS = 10_000;

/** Returns the settings that a gRPC library needs to connect to a server of the benchmark. */
export function clientCredentials({ tls }: ServerAccess): ChannelCredentials {
  if (tls === undefined) return credentials.createInsecure();
  const certificate = readFileSync(tls.certFile);
  return credentials.createSsl(certificate, readFileSync(tls.keyFile), certificate);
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
