import { cp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import type { Random } from '../../../src/base/platform/random/random.js';
import { scaledSeeds } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';
import { writeMember } from '../../tools/replay/written-member.js';
import { etcdkit } from '../stored-state/support.js';

const PAGE = 4096;
const ESCAPES = Buffer.from('\x1b[2J\0\x9b\r\x07', 'latin1');
const TEXTS = [
  'authUsers',
  'lease',
  'members',
  'alice',
  'storageVersion',
  '3.7.0',
  '"name"',
  'm1',
  'http:',
  'key',
];
const REQUESTS = [
  'user alice x',
  'grant 1',
  ...Array.from({ length: 60 }, (_, at) => `put /k${at} ${'value'.repeat(30)}`),
];

/** These print verdicts on stdout. The others print stored data there, as etcd's tools do. */
const VERDICTS = [
  'db verify FILE',
  'bbolt check FILE',
  'verify DIR',
  'doctor DIR',
  'wal verify DIR',
  'salvage DIR --to=OUT',
  'pick-survivor DIR',
];
const READERS = [
  'snapshot status FILE',
  'snapshot restore FILE --skip-hash-check --data-dir=OUT',
  'snapshot restore COPY --skip-hash-check --data-dir=OUT',
  'snapshot restore COPY --skip-hash-check --data-dir=OUT --format=etcdkit',
  'snapshot restore PACKED --skip-hash-check --data-dir=OUT',
  'get / --prefix --from=PACKED',
  'get / --prefix --from=DIR',
  'grep value --history --from=DIR',
  'user list --from=DIR',
  'data du --from=FILE',
  'hashkv FILE',
  'dump-logs DIR',
  'export DIR OUT',
  'bbolt compact FILE -o OUT',
];

function damaged(bytes: Buffer, random: Random): Buffer {
  const page = () => (2 + random.integer(Math.max(1, Math.floor(bytes.length / PAGE) - 2))) * PAGE;
  switch (random.integer(6)) {
    case 0:
      return bytes.subarray(0, page());
    case 1: {
      // The list of buckets holds revisions, as in a copy that was made during a write.
      const [root, leaf] = [bytes.lastIndexOf('authUsers'), bytes.indexOf('/k30')].map(
        (at) => at - (at % PAGE),
      ) as [number, number];
      if (Math.min(root, leaf) >= 0) bytes.copy(bytes, root + 8, leaf + 8, leaf + PAGE);
      return bytes;
    }
    default: {
      const text = TEXTS[random.integer(TEXTS.length)] as string;
      for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at + 1))
        ESCAPES.copy(bytes, at + random.integer(2), 0, text.length - 1);
      return bytes;
    }
  }
}

it.each(scaledSeeds(30))(
  "reports of damage are text, and name the user's files: seed %i",
  async (seed) => {
    const random = seededRandom(seed);
    const written = await writeMember(REQUESTS, { applied: 60 });
    const home = await tempDir();
    const names = {
      DIR: join(home, 'm'),
      FILE: join(home, 'm/member/snap/db'),
      // A restore refuses a database whose WAL has later changes.
      COPY: join(home, 'copy.db'),
      PACKED: join(home, 'db.gz'),
      OUT: join(home, 'out'),
    };
    if (seed % 3 === 0) {
      await cp(written.database, names.COPY);
      await etcdkit(
        `snapshot restore ${names.COPY} --skip-hash-check --format=etcdkit --data-dir=${names.DIR}`,
      );
      names.FILE += '.lmdb';
    } else await cp(written.path, names.DIR, { recursive: true });
    await writeFile(names.FILE, damaged(await readFile(names.FILE), random));
    await cp(names.FILE, names.COPY);
    await writeFile(names.PACKED, gzipSync(await readFile(names.FILE)));
    for (const line of [...VERDICTS, ...READERS]) {
      const { stdout, stderr } = await etcdkit(
        line.replace(/DIR|FILE|COPY|PACKED|OUT/g, (name) => names[name as keyof typeof names]),
      );
      const report =
        stderr.replace(/^.*\b(info|warn)\b.*\n/gm, '') + (VERDICTS.includes(line) ? stdout : '');
      expect.soft(report, line).not.toMatch(/[^\P{Cc}\n\t]/u);
      const others = report
        .replaceAll(`${names.OUT}.restore`, tmpdir())
        .replaceAll(join(home, '.etcdkit-restore-'), tmpdir())
        .replaceAll(home, 'HOME');
      expect.soft(others, line).not.toContain(tmpdir());
      await rm(names.OUT, { recursive: true, force: true });
    }
  },
);
