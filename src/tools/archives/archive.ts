import { join } from 'node:path';
import { openPromise } from 'yauzl';
import type { Fs } from '../../base/platform/files/fs.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { temporaryDirectory } from '../../base/platform/files/temporary-directory.js';
import { chunksOfFile } from '../../storage/file-chunks.js';
import { type Chunks, type Content, openLayers } from './layers.js';
import { UnpackBudget } from './refusal.js';
import { type ArchivedFile, tarFiles } from './tar.js';
import { contentOf, viaFile } from './zip.js';

/* Lists and reads the files in tar and zip archives. Their names are never used as paths. */

const ZIP_OPTIONS = { autoClose: false, decodeStrings: false } as const;

type Report = (done: number, total: number) => void;

/** Opens a file on disk, without the compressions around it. */
export function openPacked(fs: Fs, path: string, report: Report = () => {}): Promise<Content> {
  return openLayers(chunksOfFile(fs, path, report));
}

/**
 * Yields the files of an archive on disk, which may be compressed.
 * @throws Error if the archive is damaged, UnpackRefusal, ErrnoException
 */
export async function* archivedFiles(
  fs: Fs,
  path: string,
  budget: UnpackBudget = new UnpackBudget(),
  report: Report = () => {},
): AsyncGenerator<ArchivedFile> {
  const content = await openPacked(fs, path, report);
  try {
    yield* filesOfArchive(content, path, budget, report);
  } finally {
    await content.close();
  }
}

/**
 * An archive states each size before the content, so nothing beyond the budget is unpacked.
 * @param path undefined unless the content comes from a regular file
 */
export async function* filesOfArchive(
  { packing, chunks, depth }: Content,
  path: string | undefined,
  budget: UnpackBudget,
  report: Report = () => {},
): AsyncGenerator<ArchivedFile> {
  if (packing !== 'zip') {
    for await (const file of tarFiles(chunks)) {
      budget.addFiles(1);
      budget.addBytes(file.size);
      yield file;
    }
  } else if (path !== undefined && depth === 0) {
    yield* zippedFiles(path, budget, report);
  } else {
    const directory = await temporaryDirectory('etcdkit-zip-');
    try {
      const read = (copy: string) => zippedFiles(copy, budget, () => {});
      yield* viaFile(nodeFs, charged(chunks, budget), join(directory.path, 'zip'), read);
    } finally {
      await directory.remove();
    }
  }
}

/** Counts bytes whose number was not stated beforehand. */
export async function* charged(chunks: Chunks, budget: UnpackBudget): Chunks {
  for await (const chunk of chunks) {
    budget.addBytes(chunk.length);
    yield chunk;
  }
}

async function* zippedFiles(
  path: string,
  budget: UnpackBudget,
  report: Report,
): AsyncGenerator<ArchivedFile> {
  await chargeZip(path, budget);
  const archive = await openPromise(path, ZIP_OPTIONS);
  try {
    for await (const entry of archive.eachEntry()) {
      report(entry.relativeOffsetOfLocalHeader, archive.fileSize);
      // The upper bits are the type of a Unix file.
      const isLink = entry.externalFileAttributes >>> 28 === 0xa;
      const content =
        entry.canDecodeFileData() && !isLink ? () => contentOf(archive, entry) : undefined;
      const name = entry.fileNameRaw.toString();
      const isRegular = !isLink && !name.endsWith('/');
      yield { name, size: entry.uncompressedSize, isRegular, content };
    }
  } finally {
    archive.close();
  }
}

/** Adds up the table of contents, so that a refusal comes before any file is read. */
async function chargeZip(path: string, budget: UnpackBudget): Promise<void> {
  const archive = await openPromise(path, ZIP_OPTIONS);
  try {
    budget.addFiles(archive.entryCount);
    for await (const entry of archive.eachEntry()) budget.addBytes(entry.uncompressedSize);
  } finally {
    archive.close();
  }
}
