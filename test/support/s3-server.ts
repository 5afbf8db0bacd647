import { hasGoServer, preparedServer, startServerProcess } from './prepared-server.js';
import { S3_KEYS } from './s3-keys.js';

export { S3_KEYS };

/** The access key of a client that may only read. */
export const S3_READ_KEYS = { AWS_ACCESS_KEY_ID: 'reader', AWS_SECRET_ACCESS_KEY: 'reader-secret' };
/** The name of the bucket on the server. */
export const S3_BUCKET = 'backups';

export const hasS3Server = hasGoServer('s3-server');

export interface S3Server {
  readonly port: number;
  /** `http://127.0.0.1:PORT`. */
  readonly endpoint: string;
  /** Returns the location of a store in the bucket. */
  location(prefix: string): string;
  stop(): Promise<void>;
}

/**
 * Starts a server with an empty bucket. If ETCDKIT_S3_ENDPOINT is set, returns the server at that
 * endpoint instead. That server must accept {@link S3_KEYS} and have the bucket.
 */
export async function startS3Server(): Promise<S3Server> {
  const { ETCDKIT_S3_ENDPOINT: running } = process.env;
  if (running !== undefined) return serverAt(running, async () => {});
  const keys = [S3_KEYS, S3_READ_KEYS].map((key) => Object.values(key).join(':'));
  const argv = [keys[0] ?? '', `${keys[1]}:read`];
  const { endpoint, stop } = await startServerProcess(await preparedServer('s3-server'), argv);
  return serverAt(endpoint, stop);
}

function serverAt(endpoint: string, stop: () => Promise<void>): S3Server {
  return {
    port: Number(new URL(endpoint).port),
    endpoint,
    location: (prefix) => `s3://${S3_BUCKET}/${prefix}?endpoint=${endpoint}`,
    stop,
  };
}
