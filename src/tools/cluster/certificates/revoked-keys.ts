import { readdir, readFile, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { errorMessage } from '../../../base/errors.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import type { Certificate } from '../../../protocol/tls/x509/certificate.js';
import { pemBlocks } from '../../../protocol/tls/x509/pem.js';
import {
  parseRevocationList,
  type RevocationList,
} from '../../../protocol/tls/x509/revocation-list.js';
import { LIST_NAME, OLD_COPY_NAME, opening, type PemFile, readPemFile } from './pem-files.js';

/*
 * A revocation list names certificates, but what is stolen is a key. A renewal gives that key a
 * certificate which no list names. So `cert renew` first finds the keys of the revoked certificates.
 */

const MAX_LIST_BYTES = 32 * 1024 * 1024;
/** Such a file may also be a certificate. */
const POSSIBLE_LIST_NAME = /(crl|revo)[^/\\]*\.pem$/i;

/** Returns the name of the list that has revoked a certificate or its key, if one has. */
export type RevokedBy = (certificate: Certificate) => string | undefined;

type NamedList = RevocationList & { readonly name: string };

/**
 * Reads the revocation lists among some paths, and those beside the files.
 * @throws ToolError if a list cannot be read
 */
export async function findRevokedKeys(
  files: readonly PemFile[],
  paths: readonly string[],
): Promise<RevokedBy> {
  const candidates = new Set(paths);
  for (const directory of new Set(files.map(({ realPath }) => dirname(realPath))))
    for (const name of await opening(directory, readdir(directory)))
      candidates.add(join(directory, name));
  const lists = files.flatMap(({ name, pem }) => listsInPem(name, pem));
  for (const path of candidates)
    if (LIST_NAME.test(path) || POSSIBLE_LIST_NAME.test(path)) lists.push(...(await listsAt(path)));
  if (lists.length === 0) return () => undefined;

  // The list may name only the certificate that a key had before an earlier renewal.
  const known = [...files];
  for (const path of candidates) if (OLD_COPY_NAME.test(path)) known.push(await readPemFile(path));
  const listOf = ({ rawIssuer, serial }: Certificate) =>
    lists.find(({ issuer, serials }) => issuer.equals(rawIssuer) && serials.has(serial));
  const keyOf = ({ publicKey }: Certificate): string => publicKey.raw.toString('base64');
  const byKey = new Map<string, string>();
  for (const certificate of known.flatMap(({ certificates }) => certificates)) {
    const list = listOf(certificate);
    if (list && !list.superseded.has(certificate.serial)) byKey.set(keyOf(certificate), list.name);
  }
  return (certificate) => listOf(certificate)?.name ?? byKey.get(keyOf(certificate));
}

function listsInPem(name: string, pem: Buffer): NamedList[] {
  const blocks = pemBlocks(pem).filter(({ label }) => label === 'X509 CRL');
  return blocks.map(({ bytes }) => namedList(name, bytes));
}

async function listsAt(path: string): Promise<NamedList[]> {
  const name = shownText(path);
  const stats = await opening(path, stat(path));
  if (!stats.isFile()) return [];
  if (stats.size > MAX_LIST_BYTES) throw unreadable(name, 'it is larger than 32 MiB');
  const bytes = await opening(path, readFile(path));
  const inPem = listsInPem(name, bytes);
  return inPem.length > 0 || !LIST_NAME.test(path) ? inPem : [namedList(name, bytes)];
}

function namedList(name: string, der: Buffer): NamedList {
  try {
    return { ...parseRevocationList(der), name };
  } catch (error) {
    throw unreadable(name, errorMessage(error));
  }
}

function unreadable(name: string, reason: string): ToolError {
  return new ToolError('failed', `cannot read the revocation list ${name}: ${reason}`, {
    hint: 'It may name a stolen key, so nothing was changed. Make the list again, or move it away.',
  });
}
