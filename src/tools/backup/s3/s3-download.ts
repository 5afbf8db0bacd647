import type { Readable } from 'node:stream';
import { StoreError } from '../store.js';
import type { S3Client } from './s3-client.js';

/** A read fails after this many consecutive attempts to resume it have received no data. */
const MAX_RESUMES = 3;

/**
 * Yields the content of an object, and resumes after a lost or stalled connection.
 * @throws StoreError
 */
export async function* download(
  client: S3Client,
  object: { readonly Bucket: string; readonly Key: string },
): AsyncGenerator<Uint8Array> {
  const { Bucket: bucket, Key: key } = object;
  const lost = (cause: unknown) =>
    new StoreError(`s3://${bucket}/${key}: the connection was lost`, cause);
  let answer = await client.request({ key }, (sdk) => sdk.getObject(object));
  const { ETag: tag, ContentLength: length } = answer;
  let at = 0;
  for (let failures = 0; ; failures++) {
    let problem: unknown;
    try {
      for await (const chunk of answer.Body as Readable) {
        at += chunk.length;
        failures = 0;
        yield chunk;
      }
    } catch (error) {
      problem = error;
    }
    // Without a length, an answer that was cut off can look complete.
    const size = length ?? (await client.sizeOf({ key }));
    if (size !== undefined && at >= size && (problem === undefined || size > 0)) return;
    if (tag === undefined || failures === MAX_RESUMES) throw lost(problem);
    await client.pause(failures);
    // The ETag ensures that the remaining bytes come from the same version of the object.
    const rest = { ...object, IfMatch: tag, ...(at > 0 && { Range: `bytes=${at}-` }) };
    answer = await client.request({ key }, (sdk) => sdk.getObject(rest));
    if (at > 0 && !answer.ContentRange?.startsWith(`bytes ${at}-`)) {
      (answer.Body as Readable).destroy();
      throw lost(problem);
    }
  }
}
