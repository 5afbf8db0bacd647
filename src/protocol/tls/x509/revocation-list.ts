import { serialText } from './certificate.js';
import { DerReader, DerTag } from './der.js';

/** The extension `reasonCode` with the value `superseded`, as DER. */
const SUPERSEDED = Buffer.from('0603551d1504030a0104', 'hex');

export interface RevocationList {
  /** Whether it has version 2, which etcd demands. */
  readonly isVersion2: boolean;
  /** The name of its authority, as DER. */
  readonly issuer: Buffer;
  /** In lower-case hex with two digits per byte. */
  readonly serials: ReadonlySet<string>;
  /** Those that were revoked only because a newer certificate has taken their place. */
  readonly superseded: ReadonlySet<string>;
}

/**
 * Returns the serial numbers in a revocation list. As in etcd, the list must have version 2.
 * @throws Error if `bytes` is no such list
 */
export function revokedSerials(bytes: Buffer): ReadonlySet<string> {
  const { isVersion2, serials } = parseRevocationList(bytes);
  if (!isVersion2) throw new Error('x509: unsupported crl version');
  return serials;
}

/**
 * Reads a list that is encoded as DER (not PEM). As in etcd, its signature and dates are not checked.
 * @throws Error if `bytes` is not a revocation list
 */
export function parseRevocationList(bytes: Buffer): RevocationList {
  const whole = new DerReader(bytes);
  const list = new DerReader(need(whole, DerTag.sequence, 'no list of certificates'));
  const body = new DerReader(need(list, DerTag.sequence, 'no list of certificates'));
  if (!whole.isEmpty) throw malformed('something follows the list');
  const version = body.read(DerTag.integer)?.contents;
  // Version 2 is encoded as 1; version 1 has no version field.
  const isVersion2 = version?.length === 1 && version[0] === 1;
  need(body, DerTag.sequence, 'no algorithm');
  const issuer = body.read(DerTag.sequence)?.raw;
  if (issuer === undefined) throw malformed('no issuer');
  while (body.isNext(DerTag.utcTime) || body.isNext(DerTag.generalizedTime)) body.read();
  const [serials, superseded] = [new Set<string>(), new Set<string>()];
  const entries = new DerReader(
    body.isNext(DerTag.sequence) ? need(body, DerTag.sequence, 'no entries') : Buffer.alloc(0),
  );
  while (!entries.isEmpty) {
    const entry = need(entries, DerTag.sequence, 'no entry');
    const number = need(new DerReader(entry), DerTag.integer, 'an entry without a serial number');
    serials.add(serialText(number));
    if (entry.includes(SUPERSEDED)) superseded.add(serialText(number));
  }
  return { isVersion2, issuer, serials, superseded };
}

function need(reader: DerReader, tag: number, problem: string): Buffer {
  const element = reader.read(tag);
  if (element === undefined) throw malformed(problem);
  return element.contents;
}

function malformed(problem: string): Error {
  return new Error(`x509: malformed crl: ${problem}`);
}
