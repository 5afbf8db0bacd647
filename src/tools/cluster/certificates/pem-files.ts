import { createHash } from 'node:crypto';
import type { Stats } from 'node:fs';
import { readdir, readFile, realpath, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { toUtf8 } from '../../../base/decode-text.js';
import { errorMessage } from '../../../base/errors.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { readPipe } from '../../../base/platform/files/pipes.js';
import { replaceFile } from '../../../base/platform/files/whole-file.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import { type Certificate, parseCertificate } from '../../../protocol/tls/x509/certificate.js';
import { pemBlocks, pemText } from '../../../protocol/tls/x509/pem.js';

/*
 * Finds, reads and replaces the PEM files of certificates and keys, for `cert renew`.
 */

/**
 * The size limit of a PEM file. Even a system's whole list of authorities is only a quarter of
 * this.
 */
const MAX_FILE_BYTES = 1024 * 1024;
/** The most files and directories that are looked at in the directories of one command. */
const MAX_ENTRIES = 10_000;

const PEM_NAME = /\.(crt|cer|cert|pem|key)$/i;
/** A revocation list, which may be DER: `revoked.crl`, `crl.der`. */
export const LIST_NAME = /(\.crl|(crl|revo)[^/\\]*\.der)$/i;
/** See {@link replaceCertificates}. */
export const OLD_COPY_NAME = /\.[0-9a-f]{12}\.old$/;
const CERTIFICATE_NAME = /\.(crt|cer|cert)$/i;
const CERTIFICATE_START = /-----BEGIN CERTIFICATE-----/g;
const CERTIFICATE_BLOCK = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g;

/** A file with certificates, keys or both. */
export interface PemFile {
  /** The path as the user knows it, safe to print. */
  readonly name: string;
  /** The path without symbolic links. */
  readonly realPath: string;
  readonly stats: Stats;
  readonly bytes: Buffer;
  /** The text in UTF-8. */
  readonly pem: Buffer;
  readonly certificates: readonly Certificate[];
}

/** @throws ToolError that names the file, if `work` fails */
export async function opening<Result>(path: string, work: Promise<Result>): Promise<Result> {
  try {
    return await work;
  } catch (cause) {
    throw new ToolError('failed', fileErrorText('open', shownText(path), cause), {
      cause,
    });
  }
}

/** @throws ToolError if the file cannot be read or a certificate in it is damaged */
export async function readPemFile(path: string, mayBePipe = false): Promise<PemFile> {
  const name = shownText(path);
  const stats = await opening(path, stat(path));
  const refusal = (problem: string): ToolError => new ToolError('failed', `${name}: ${problem}`);
  const piped = mayBePipe ? await opening(path, readPipe(path)) : undefined;
  if (!piped && !stats.isFile()) throw refusal('not a regular file');
  if (stats.size > MAX_FILE_BYTES) throw refusal('larger than 1 MiB, so not a certificate or key');
  const bytes = piped ?? (await opening(path, readFile(path)));
  const realPath = piped ? path : await opening(path, realpath(path));
  try {
    const pem = toUtf8(bytes);
    const certificates = certificatesIn(pem);
    if (certificates.length === 0 && CERTIFICATE_NAME.test(path)) {
      throw new Error('no certificate in PEM format');
    }
    return { name, realPath, stats, bytes, pem, certificates };
  } catch (error) {
    throw refusal(errorMessage(error));
  }
}

function certificatesIn(pem: Buffer): Certificate[] {
  const text = pem.toString('latin1');
  const blocks = pemBlocks(pem).filter(({ label }) => label === 'CERTIFICATE');
  const counts = [CERTIFICATE_START, CERTIFICATE_BLOCK].map(
    (each) => text.match(each)?.length ?? 0,
  );
  if (counts.some((count) => count !== blocks.length)) throw new Error('a certificate is damaged');
  return blocks.map(({ bytes }) => parseCertificate(bytes));
}

/**
 * Reads the named files, and those below the named directories whose names are usual for PEM. A
 * file that several paths lead to is returned once. Of revocation lists, only the paths are.
 * @throws ToolError
 */
export async function findPemFiles(
  paths: readonly string[],
): Promise<{ readonly files: PemFile[]; readonly lists: string[] }> {
  const found = new Map<string, PemFile>();
  const lists: string[] = [];
  const seen = new Set<string>();
  let entries = 0;
  const add = async (path: string): Promise<PemFile> => {
    const file = await readPemFile(path);
    if (!found.has(file.realPath)) found.set(file.realPath, file);
    return file;
  };
  const isDirectory = async (path: string): Promise<boolean> =>
    (await opening(path, stat(path))).isDirectory();
  const visit = async (directory: string): Promise<void> => {
    const real = await opening(directory, realpath(directory));
    if (seen.has(real)) return;
    seen.add(real);
    const names = await opening(directory, readdir(directory));
    entries += names.length;
    if (entries > MAX_ENTRIES) {
      const message = `more than ${MAX_ENTRIES} files: name the directory of the certificates`;
      throw new ToolError('failed', message);
    }
    for (const name of names.sort()) {
      const path = join(directory, name);
      if (await isDirectory(path)) await visit(path);
      else if (LIST_NAME.test(name)) lists.push(path);
      else if (PEM_NAME.test(name)) await add(path);
    }
  };
  for (const path of paths) {
    if (await isDirectory(path)) await visit(path);
    else if (LIST_NAME.test(path)) lists.push(path);
    else if (pemBlocks((await add(path)).pem).length === 0) {
      const message = `${shownText(path)}: no certificate or key in PEM format`;
      throw new ToolError('failed', message);
    }
  }
  return { files: [...found.values()], lists };
}

/**
 * Returns the mode of a file after its renewal. A private key is closed to other users. Its group
 * keeps its rights, because that is how an administrator gives a key to a service.
 */
export function renewedMode(file: PemFile): number {
  return file.stats.mode & (hasKey(file) ? 0o770 : 0o777);
}

function hasKey({ pem }: PemFile): boolean {
  return pem.includes('PRIVATE KEY-----');
}

/**
 * Replaces the certificates of a file, one for one, and keeps the rest of its text, its owner and
 * its {@link renewedMode}. Readers, and whoever looks after a crash, find the whole old or the whole
 * new file. A copy of the old file is kept in the same directory; with a key, for its owner alone.
 * @returns the path of the old contents
 * @throws ErrnoException
 */
export async function replaceCertificates(
  file: PemFile,
  certificates: readonly Certificate[],
): Promise<string> {
  const { bytes, pem, realPath, stats } = file;
  let at = 0;
  const text = pem.toString('latin1').replace(CERTIFICATE_BLOCK, (block) => {
    const next = certificates[at++];
    return next === undefined ? block : pemText('CERTIFICATE', next.raw).trimEnd();
  });
  // The name of the copy has a hash of its contents, so a later renewal never overwrites an earlier
  // copy with different contents.
  const oldPath = `${realPath}.${createHash('sha256').update(bytes).digest('hex').slice(0, 12)}.old`;
  const access = { uid: stats.uid, gid: stats.gid, mode: renewedMode(file) };
  const ofCopy = hasKey(file) ? { ...access, mode: access.mode & 0o700 } : access;
  await replaceFile(nodeFs, oldPath, bytes, { access: ofCopy, needsOwner: true });
  await replaceFile(nodeFs, realPath, Buffer.from(text, 'latin1'), { access, needsOwner: true });
  return oldPath;
}
