import { gzipSync } from 'node:zlib';
import { MemoryFs } from '../../../../src/base/platform/files/memory-fs.js';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import { writeManifest } from '../../../../src/tools/backup/catalog.js';
import { parseSegment } from '../../../../src/tools/backup/segments/segment.js';
import { segmentContent } from '../../../../src/tools/backup/segments/segment-content.js';
import { DirectoryStore } from '../../../../src/tools/stores/directory-store.js';
import {
  type FileRefusal,
  type StoredFile,
  StoreError,
  type UnpublishedFile,
  writeStored,
} from '../../../../src/tools/stores/store.js';
import type { Listed } from './listing.js';

type Operation = 'read' | 'create' | 'remove';

/** A file of changes is sound, but has no records. Other files are empty. */
function contentOf(file: StoredFile, clusterId: string): Buffer | undefined {
  const segment = parseSegment(file);
  if (segment === undefined) return undefined;
  const { backup, firstRevision, end } = segment;
  const header = { clusterId, backup, firstRevision, lastRevision: end.revision };
  return gzipSync(Buffer.concat([...segmentContent(header, [])]));
}

/** A store that records its requests, and refuses those that a test chooses. */
export class MemoryStore extends DirectoryStore {
  isRemote = false;
  readonly requests: string[] = [];
  refuses: (operation: Operation, name: string) => FileRefusal | 'down' | false = () => false;

  static async with(...backups: Listed[]): Promise<MemoryStore> {
    const store = new MemoryStore({
      fs: new MemoryFs(),
      clock: nodeClock,
      path: '/b',
    });
    await store.prepare();
    for (const { manifest, files } of backups) {
      await writeManifest(store, manifest);
      for (const file of files)
        await writeStored(store, file.name, contentOf(file, manifest.clusterId));
    }
    store.requests.length = 0;
    return store;
  }

  async names(): Promise<string[]> {
    return (await this.list()).map(({ name }) => name);
  }

  override async *read(name: string): AsyncGenerator<Uint8Array> {
    this.#request('read', name);
    yield* super.read(name);
  }

  override async create(name: string): Promise<UnpublishedFile> {
    this.#request('create', name);
    return super.create(name);
  }

  override async remove(name: string): Promise<void> {
    this.#request('remove', name);
    await super.remove(name);
  }

  #request(operation: Operation, name: string): void {
    this.requests.push(`${operation} ${name}`);
    const refusal = this.refuses(operation, name);
    if (refusal) throw new StoreError(refusal, undefined, refusal === 'down' ? undefined : refusal);
  }
}
