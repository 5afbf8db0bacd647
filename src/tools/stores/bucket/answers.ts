import type { Readable } from 'node:stream';
import { errorMessage, isError } from '../../../base/errors.js';
import { type FileRefusal, StoreError, unlessRefused } from '../store.js';

/*
 * What all three clouds share for reading the responses of their services. A cloud's client throws
 * `Refusal` or `IncompleteAnswer` from inside its SDK, the cloud's own code says what the response
 * means (`Explanation`), and `storeErrorOf` makes the error that users see. The helpers at the end
 * read the XML of S3 and Azure.
 */

const ENTITIES: Readonly<Record<string, string>> = {
  amp: '&',
  lt: '<',
  gt: '>',
  quot: '"',
  apos: "'",
};

/** Error messages from the service are truncated to this length. */
const MAX_MESSAGE = 1000;
/** Size limit of a response body. A listing of 1000 objects fits within it. */
const MAX_ANSWER_BYTES = 8 * 1024 * 1024;

/** The statuses after which another attempt may succeed. */
export const TEMPORARY_STATUS = [408, 429, 500, 502, 503, 504];

/** An error response. */
export interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | undefined>>;
  readonly body: string;
}

/** An attempt got an error response. */
export class Refusal extends Error {
  override readonly name = 'Refusal';
  readonly answer: Answer;

  constructor(answer: Answer) {
    super(`HTTP status ${answer.status}`);
    this.answer = answer;
  }
}

/** An attempt got a success status, but not the result that belongs to it. */
export class IncompleteAnswer extends Error {
  override readonly name = 'IncompleteAnswer';
}

export function noResult(status: number): IncompleteAnswer {
  return new IncompleteAnswer(`the service answered with the status ${status}, but no result`);
}

/** What an error response means. */
export interface Explanation {
  /** The code of the error, such as `NoSuchKey`; empty if the service names none. */
  readonly code: string;
  /** The explanation that is shown to users. */
  readonly reason: string;
  /** Whether the object does not exist. */
  readonly isMissing: boolean;
  /** Whether a retention period or a hold protects the object. */
  readonly isLocked: boolean;
  /** Whether the object must be restored from an archive before it can be read. */
  readonly isArchived: boolean;
  /** Whether another attempt may succeed. */
  readonly isTemporary: boolean;
  /** Whether the request may succeed with other credentials. */
  readonly concernsCredentials: boolean;
}

function refusalOf(status: number, explanation: Explanation): FileRefusal | undefined {
  const { code, isMissing, isTemporary, isArchived, isLocked } = explanation;
  if (isMissing) return 'missing';
  if (isTemporary) return undefined;
  if (isArchived) return 'archived';
  if (isLocked) return 'locked';
  return status === 403 || code.startsWith('KMS.') ? 'unreadable' : undefined;
}

/** A service refused a request. */
export class ServiceError extends StoreError {
  readonly status: number;
  readonly code: string;
  readonly isTemporary: boolean;
  readonly concernsCredentials: boolean;

  /** @param place URL of the object or of the bucket, as shown to users */
  constructor(place: string, status: number, explanation: Explanation) {
    super(`${place}: ${explanation.reason}`, undefined, refusalOf(status, explanation));
    this.status = status;
    this.code = explanation.code;
    this.isTemporary = explanation.isTemporary;
    this.concernsCredentials = explanation.concernsCredentials;
  }
}

/** Returns undefined if the error says that an object does not exist, and throws it otherwise. */
export function unlessMissing(error: unknown): undefined {
  if (error instanceof ServiceError && error.isMissing) return undefined;
  throw error;
}

/**
 * Handles a failed removal. Some services refuse to remove a locked object with the same code as
 * for a missing permission. Pruning must tell the two apart, because a lock is no failure: a later
 * run removes the backup, once the lock has ended.
 * @param isProtected asks the service for the object's retention and holds
 * @throws the error, marked as a lock if the object is protected
 */
export async function throwDeniedRemoval(
  error: unknown,
  isProtected: () => Promise<boolean>,
): Promise<never> {
  const isDenial = error instanceof ServiceError && error.refusal === 'unreadable';
  if (!isDenial || !(await isProtected().catch(unlessRefused))) throw error;
  throw new StoreError(error.message, error, 'locked');
}

/**
 * Appends the service's own message to our explanation, because often only the service knows which
 * permission or setting is missing.
 */
export function withMessage(reason: string, message: string): string {
  const text = oneLine(message).trim();
  return text === '' ? reason : `${reason}: ${text}`;
}

interface Attempt {
  readonly place: string;
  /** The host of the service. */
  readonly host: string;
  /** Returns a foreign text without the credentials of the attempt. */
  readonly masked: (text: string) => string;
}

/**
 * Describes why an attempt failed. It looks at the innermost cause, because the SDKs wrap the
 * errors that our transport throws in errors of their own. The result has no cause, because an SDK's
 * error may have the request, with its credentials.
 */
export function storeErrorOf(
  error: unknown,
  { place, host, masked }: Attempt,
  explain: (answer: Answer) => Explanation,
): StoreError {
  let at = error;
  while (isError(at) && isError(at.cause)) at = at.cause;
  if (at instanceof Refusal) {
    const { answer } = at;
    return new ServiceError(
      place,
      answer.status,
      explain({ ...answer, body: masked(answer.body) }),
    );
  }
  if (at instanceof IncompleteAnswer) return new StoreError(`${place}: ${at.message}`, undefined);
  // If a host name has several addresses, there is one error for each.
  if (at instanceof AggregateError) at = at.errors[0];
  const code = isError(at) ? String('code' in at ? at.code : at.name) : '';
  // This is how the SDKs of Amazon and of Azure mark the errors of their parsers.
  if (isError(at) && ('$response' in at || code === 'PARSE_ERROR')) {
    const [problem = ''] = masked(at.message).split('\n');
    return new StoreError(
      `${place}: the service's answer is invalid: ${oneLine(problem)}`,
      undefined,
    );
  }
  const text = CONNECTION_TEXTS[code] ?? oneLine(masked(errorMessage(at)));
  return new StoreError(`${place}: no connection to ${host}: ${text}`, undefined);
}

const CONNECTION_TEXTS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  EHOSTUNREACH: 'no route to host',
  ENETUNREACH: 'network is unreachable',
  ENOTFOUND: 'no such host',
  EAI_AGAIN: 'the name cannot be resolved now',
  ETIMEDOUT: 'timeout',
  EPIPE: 'the connection was lost',
};

/**
 * Removes control characters, so that a service cannot control the terminal. Truncates long text.
 */
export function oneLine(text: string): string {
  return text.replace(/[^\x20-\x7e]+/g, ' ').slice(0, MAX_MESSAGE);
}

/** Returns the text of the first element of this name, or an empty string if there is none. */
export function elementText(xml: string, name: string): string {
  const [, content = ''] = new RegExp(`<${name}>([^<]*)</${name}>`).exec(xml) ?? [];
  return content.replace(/&(?:#(\d+)|#x([\da-f]+)|(\w+));/gi, (entity, decimal, hex, word) => {
    const code = decimal === undefined ? Number.parseInt(hex ?? '', 16) : Number(decimal);
    if (Number.isNaN(code)) return ENTITIES[word] ?? entity;
    return code <= 0x10ffff ? String.fromCodePoint(code) : entity;
  });
}

/** Returns an empty object for an empty text, and undefined for a text that is no JSON object. */
export function jsonIn<T extends object>(text: string): Partial<T> | undefined {
  try {
    return text.trim() === '' ? {} : { ...JSON.parse(text) };
  } catch {
    return undefined;
  }
}

/** Returns an XML document without its declaration and the blanks around it. */
export function bareXml(text: string): string {
  return text.replace(/^\s*<\?xml[^>]*>/, '').trim();
}

export function isWholeElement(xml: string): boolean {
  const name = /^<([\w:]+)/.exec(xml)?.[1];
  return xml.endsWith(`</${name}>`) || /^<[^<>]*\/>$/.test(xml);
}

/** @throws IncompleteAnswer if the body is longer than {@link MAX_ANSWER_BYTES} */
export async function limitedText(body: Readable | Uint8Array): Promise<string> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body instanceof Uint8Array ? [body] : body) {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes > MAX_ANSWER_BYTES)
      throw new IncompleteAnswer('the answer of the service is too long');
  }
  return Buffer.concat(chunks).toString();
}
