import { createPublicKey, type KeyObject } from 'node:crypto';
import { errorMessage } from '../../../base/errors.js';
import { DAY } from '../../../base/period.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import { accessOfOthers } from '../../../base/platform/files/user-files.js';
import type { Shortfall } from '../../../base/shortfall.js';
import { ToolError } from '../../../base/tool-error.js';
import { loadPrivateKey } from '../../../protocol/tls/key-pair.js';
import { type Certificate, parseCertificate } from '../../../protocol/tls/x509/certificate.js';
import {
  type Authority,
  reissueCertificate,
} from '../../../protocol/tls/x509/certificate-builder.js';
import { keyObjectOf } from '../../../protocol/tls/x509/public-key.js';
import { signatureProblem } from '../../../protocol/tls/x509/signature.js';
import {
  dayText,
  type IssuingOptions,
  isAuthority,
  isSelfIssued,
  newTerm,
  readAuthority,
  requireAccepted,
  shortTermWarning,
} from './authority.js';
import { findPemFiles, type PemFile, renewedMode, replaceCertificates } from './pem-files.js';
import { findRevokedKeys, type RevokedBy } from './revoked-keys.js';

/*
 * The work of `cert renew`: signs existing certificates again with a new period of validity, and
 * keeps their names and keys. All new certificates are made and verified before the first file is
 * replaced. A *leaf* is the certificate of a member or a client, as opposed to that of an
 * authority.
 */

export interface RenewalOptions {
  readonly days: number;
  /** Only certificates that expire within this many days are renewed. Undefined: all. */
  readonly withinDays: number | undefined;
  /**
   * For how many days the renewed certificates of the authorities are valid. Undefined: they are
   * not renewed.
   */
  readonly authorityDays: number | undefined;
  readonly nowMillis: number;
}

/** What happens to a file. */
interface Renewal {
  readonly file: PemFile;
  /** The new certificates of the file; undefined if it is not due. */
  readonly certificates: readonly Certificate[] | undefined;
  /** When the certificate expires afterwards. */
  readonly notAfterMillis: number;
  readonly hasNewAuthority: boolean;
  /** Set if a certificate of the file is due, but stays as it is because it is revoked. */
  readonly shortfall?: Shortfall | undefined;
}

export interface RenewalPlan {
  readonly renewals: readonly Renewal[];
  readonly warnings: readonly string[];
}

export interface RenewRequest extends RenewalOptions, IssuingOptions {
  /** Files of certificates and keys, or their directories. */
  readonly paths: readonly string[];
  readonly isDryRun: boolean;
  readonly signal?: AbortSignal | undefined;
  readonly onWarning?: ((warning: string) => void) | undefined;
}

export interface RenewedFile
  extends Pick<Renewal, 'notAfterMillis' | 'hasNewAuthority' | 'shortfall'> {
  readonly name: string;
  readonly status: 'renewed' | 'due' | 'not due' | 'revoked';
  /** Where the old contents are kept. */
  readonly oldFile: string | undefined;
}

/**
 * Plans a renewal, and returns its steps. Each step replaces one file.
 * @throws ToolError, also from a step
 */
export async function renewCertificates(
  request: RenewRequest,
): Promise<AsyncIterable<RenewedFile>> {
  const named = [request.authority, request.peerAuthority].filter((files) => files !== undefined);
  for (const each of named) await readAuthority(each);
  const paths = [...request.paths, ...named.flatMap((each) => [each.certFile, each.keyFile])];
  const { files, lists } = await findPemFiles(paths);
  const { renewals, warnings } = planRenewal(files, request, await findRevokedKeys(files, lists));
  for (const warning of warnings) request.onWarning?.(warning);
  for (const { file, certificates } of renewals) {
    const lostRights = file.stats.mode & ~renewedMode(file);
    if (certificates === undefined || !accessOfOthers(lostRights).reads) continue;
    request.onWarning?.(
      `every user can read the private key in ${file.name}. After the renewal only its owner and its group can, so a service that uses it must be one of them`,
    );
  }
  return replaceFiles(renewals, request);
}

async function* replaceFiles(
  renewals: readonly Renewal[],
  { isDryRun, signal }: RenewRequest,
): AsyncGenerator<RenewedFile> {
  for (const { file, certificates, ...facts } of renewals) {
    signal?.throwIfAborted();
    const { name } = file;
    if (certificates === undefined || isDryRun) {
      const unchanged = facts.shortfall ? 'revoked' : 'not due';
      yield { ...facts, name, status: certificates ? 'due' : unchanged, oldFile: undefined };
      continue;
    }
    const oldFile = await replaceCertificates(file, certificates).catch((cause: unknown) => {
      const hint = 'Old and new certificates work together. Run the command again.';
      throw new ToolError('failed', fileErrorText('replace', name, cause), { cause, hint });
    });
    yield { ...facts, name, status: 'renewed', oldFile };
  }
}

/**
 * Makes and verifies all new certificates, without writing any.
 *
 * Keys are never replaced. For each handshake a member reads the certificate file and then the key
 * file. Whichever of the two were replaced first, a member could get an old certificate with a new
 * key or the reverse. With the same key, every mix of old and new files works, during the renewal
 * and after a crash.
 * @throws ToolError
 */
export function planRenewal(
  files: readonly PemFile[],
  options: RenewalOptions,
  revokedBy: RevokedBy,
): RenewalPlan {
  const { days, withinDays = Infinity, authorityDays, nowMillis } = options;
  const isDue = ({ notAfterMillis }: Certificate): boolean =>
    notAfterMillis <= nowMillis + withinDays * DAY;
  const found = authoritiesIn(files);
  const authorities =
    authorityDays === undefined ? found : renewRoots(found, files, isDue, authorityDays, nowMillis);
  const warnings = new Set<string>();
  const renewLeaf = (file: PemFile, leaf: Certificate): Certificate => {
    const issuer = issuerOf(file, leaf, [...authorities.values()]);
    const term = newTerm(days, nowMillis, issuer.certificate);
    const warning = shortTermWarning(issuer.certificate, days, nowMillis);
    if (warning !== undefined && term.notAfterMillis <= Math.max(leaf.notAfterMillis, nowMillis)) {
      const message = `${file.name} cannot be extended: its authority is valid only until ${dayText(term.notAfterMillis)}`;
      const hint = 'Renew the authority too, with --authority-days.';
      throw new ToolError('failed', message, { hint });
    }
    if (warning !== undefined) warnings.add(warning);
    const renewed = parseCertificate(reissueCertificate(leaf, issuer, term));
    requireAccepted(file.name, renewed, issuer.certificate, nowMillis);
    return renewed;
  };
  const renewals = files.flatMap((file): Renewal[] => {
    const next = file.certificates.map((each) => {
      if (!isDue(each)) return each;
      if (!isAuthority(each)) return revokedBy(each) ? each : renewLeaf(file, each);
      if (authorityDays === undefined) return each;
      return authorities.get(identityOf(each))?.certificate ?? each;
    });
    const leaves = file.certificates.filter((each) => isDue(each) && !isAuthority(each));
    const list = leaves.map(revokedBy).find(Boolean);
    const shortfall = list === undefined ? undefined : revocationOf(file, list);
    return renewalOf(file, next).map((renewal) => ({ ...renewal, shortfall }));
  });
  if (renewals.length === 0 && authorityDays === undefined) {
    throw new ToolError('failed', 'found no certificate of a member or a client', {
      hint: 'In directories, files named *.crt, *.cer, *.cert, *.pem and *.key are read.',
    });
  }
  return { renewals, warnings: [...warnings] };
}

/**
 * Describes what happens to a file whose certificates become `next`. Returns nothing for a file
 * that is not worth a line in the report: it has only keys, or only authorities that stay.
 */
function renewalOf(file: PemFile, next: readonly Certificate[]): Renewal[] {
  const old = file.certificates;
  const changed = next.filter((each, at) => each !== old[at]);
  const shown = changed[0] ?? old.find((each) => !isAuthority(each));
  if (shown === undefined) return [];
  const certificates = changed.length > 0 ? next : undefined;
  const hasNewAuthority = changed.some(isAuthority);
  return [{ file, certificates, notAfterMillis: shown.notAfterMillis, hasNewAuthority }];
}

function revocationOf({ name }: PemFile, list: string): Shortfall {
  return {
    kind: 'left-out',
    text: `${name} is not renewed, because ${list} revokes a certificate of its key`,
    hint: 'Replace a revoked certificate by one with a new key, or remove it.',
  };
}

/** Identifies an authority by its name and its public key, which a renewal does not change. */
function identityOf({ rawSubject, publicKey }: Certificate): string {
  return Buffer.concat([rawSubject, publicKey.raw]).toString('base64');
}

/**
 * Returns the authorities whose key is in the files, each with its certificate that lasts longest.
 */
function authoritiesIn(files: readonly PemFile[]): Map<string, Authority> {
  const keyId = (key: KeyObject): string => key.export({ type: 'spki', format: 'pem' }).toString();
  const keys = new Map<string, KeyObject>();
  for (const { pem, name } of files) {
    // A key that is protected by a passphrase is skipped without an error. It probably belongs to a
    // client, and only the keys of authorities are needed.
    if (!pem.includes('PRIVATE KEY-----') || pem.includes('ENCRYPTED')) continue;
    try {
      const key = loadPrivateKey(pem);
      keys.set(keyId(createPublicKey(key)), key);
    } catch (error) {
      throw new ToolError('failed', `${name}: ${errorMessage(error)}`);
    }
  }
  const authorities = new Map<string, Authority>();
  for (const certificate of files.flatMap((file) => file.certificates).filter(isAuthority)) {
    if (certificate.publicKey.kind === 'other') continue;
    const key = keys.get(keyId(keyObjectOf(certificate.publicKey)));
    const identity = identityOf(certificate);
    const longest = authorities.get(identity)?.certificate.notAfterMillis ?? -Infinity;
    if (key === undefined || certificate.notAfterMillis <= longest) continue;
    authorities.set(identity, { certificate, key });
  }
  return authorities;
}

/**
 * Returns the authorities, with a new certificate for each that is due. An authority whose
 * certificate is in several files is renewed once.
 * @throws ToolError if an authority cannot sign its own certificate
 */
function renewRoots(
  authorities: ReadonlyMap<string, Authority>,
  files: readonly PemFile[],
  isDue: (certificate: Certificate) => boolean,
  days: number,
  nowMillis: number,
): Map<string, Authority> {
  const renewed = new Map(authorities);
  for (const { name, certificates } of files) {
    for (const certificate of certificates.filter((each) => isAuthority(each) && isDue(each))) {
      const identity = identityOf(certificate);
      const authority = authorities.get(identity);
      const refusal = (reason: string): ToolError =>
        new ToolError('failed', `cannot renew the authority in ${name}: ${reason}`);
      if (!isSelfIssued(certificate)) throw refusal('another authority has signed it');
      if (certificate.isCa !== true) throw refusal('its certificate is X.509 version 1');
      if (authority === undefined) throw refusal('its key is not among the files');
      if (renewed.get(identity) !== authority) continue;
      const der = reissueCertificate(authority.certificate, authority, newTerm(days, nowMillis));
      renewed.set(identity, { certificate: parseCertificate(der), key: authority.key });
    }
  }
  if (renewed.size === 0) throw new ToolError('failed', 'found no authority with a key');
  return renewed;
}

/** @throws ToolError */
function issuerOf(file: PemFile, leaf: Certificate, authorities: readonly Authority[]): Authority {
  const issuer = authorities.find(
    ({ certificate }) =>
      certificate.rawSubject.equals(leaf.rawIssuer) &&
      signatureProblem(leaf, certificate) === undefined,
  );
  if (issuer !== undefined) return issuer;
  throw new ToolError(
    'failed',
    `found no certificate and key of the authority that signed ${file.name}`,
    { hint: 'Name them with --authority-cert and --authority-key. Nothing was changed.' },
  );
}
