import { serialText } from './certificate.js';
import { DerReader, DerTag } from './der.js';

/**
 * Returns the serial numbers in a revocation list, in lower-case hex with two digits per byte. As
 * in etcd, the list must have version 2 and be encoded as DER (not PEM), and its signature and
 * dates are not checked.
 * @throws Error if `bytes` is not a revocation list
 */
export function revokedSerials(bytes: Buffer): Set<string> {
  const whole = new DerReader(bytes);
  const list = new DerReader(need(whole, DerTag.sequence, 'no list of certificates'));
  const body = new DerReader(need(list, DerTag.sequence, 'no list of certificates'));
  if (!whole.isEmpty) throw malformed('something follows the list');
  const version = body.read(DerTag.integer)?.contents;
  // Version 2 is encoded as 1; version 1 has no version field.
  if (version?.length !== 1 || version[0] !== 1) throw new Error('x509: unsupported crl version');
  need(body, DerTag.sequence, 'no algorithm');
  need(body, DerTag.sequence, 'no issuer');
  while (body.isNext(DerTag.utcTime) || body.isNext(DerTag.generalizedTime)) body.read();
  const serials = new Set<string>();
  if (!body.isNext(DerTag.sequence)) return serials;
  const entries = new DerReader(need(body, DerTag.sequence, 'no entries'));
  while (!entries.isEmpty) {
    const entry = new DerReader(need(entries, DerTag.sequence, 'no entry'));
    serials.add(serialText(need(entry, DerTag.integer, 'an entry without a serial number')));
  }
  return serials;
}

function need(reader: DerReader, tag: number, problem: string): Buffer {
  const element = reader.read(tag);
  if (element === undefined) throw malformed(problem);
  return element.contents;
}

function malformed(problem: string): Error {
  return new Error(`x509: malformed crl: ${problem}`);
}
