import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import {
  BACKUP_ENTRY_FILES,
  CLI_LAYERS,
  FOLDER_IMPORTS,
  folderOf,
  PART_IMPORTS,
  partOf,
  TOOL_FOLDERS,
} from './import-rules.js';
import {
  fileImports,
  folderImports,
  importCycles,
  loadedFiles,
  type SourceFile,
  siblingImports,
  sourceFiles,
} from './sources.js';

const files = sourceFiles();

/** Parts of the server. The command line loads them only when a command needs them. */
const SERVER_PARTS = /^(protocol\/(tls\/server|grpc)|raft|member|server)/;

/**
 * Folders whose top-level files contain both shared code for their subfolders (such as errors and
 * types) and code that uses the subfolders. A subfolder may import from such a parent.
 */
const SHARING_FOLDERS = [
  'src/tools/backup',
  'src/tools/stores',
  'src/cli',
  'src/client',
  'src/testing',
  'src/tools/conformance',
  'src/protocol/grpc',
  'src/protocol/tls',
  'src/base/platform',
  'src/protocol/proto',
  'src/raft',
];

/** Folders whose code must give the same result for the same input. */
const PURE = [
  'src/base/',
  'src/protocol/proto/',
  'src/raft/',
  'src/protocol/recipes/',
  'src/storage/mvcc/',
  'src/member/lease/',
  'src/member/watch/',
  'src/member/apply/',
  'src/member/membership/',
  'src/member/auth/',
  'src/member/admin/',
  'src/member/alarm/',
  'src/member/compactor/',
];

const IMPURE_CODE =
  /\bDate\.now\b|\bnew Date\(\s*\)|\bMath\.random\b|\bset(?:Timeout|Interval|Immediate)\(|\bperformance\.|\bprocess\.|\bconsole\./;
const IMPURE_MODULE =
  /^node:(fs|net|http|http2|https|tls|dns|dgram|child_process|worker_threads|timers|perf_hooks|os|process)/;

const SOCKET_MODULE = /^node:(net|http|http2|https|tls|dns|dgram)|^@grpc\//;
const SOCKET_FOLDERS = [
  'src/protocol/net/',
  'src/testing/',
  'src/protocol/tls/',
  'src/protocol/grpc/',
  'src/server/peers/',
  'src/server/services/',
  'src/server/http/',
  'src/server/threads/',
  'src/server/proxy/',
  'src/member/bootstrap/',
  'src/client/',
  'src/cli/ui/page-server.ts',
  'src/base/platform/',
];

const FILE_MODULE = /^node:fs/;
const FILE_FOLDERS = [
  'src/storage/backend/',
  'src/server/config/',
  'src/server/logging/',
  'src/base/platform/',
  'src/cli/',
  // These need the owners, modes and links of files.
  'src/tools/cluster/certificates/',
  'src/tools/cluster/setup/',
  'src/tools/kubernetes/manifests/manifest-directory.ts',
  // Creates and removes temporary data directories.
  'src/testing.ts',
];

/** What tells one operating system or runtime from another, or exists on only some of them. */
const SYSTEM_CODE =
  /\bprocess\.(platform|get(e?[ug]id|groups)|versions\.(?!node\b)\w+)\b|\b(Bun|Deno)\.|\bwin32\b/;
const SYSTEM_TEXT =
  /['"`](win32|darwin|linux|freebsd|\/(proc|sys)\/.*|\/bin\/sh|cmd\.exe)['"`]|import \{[^}]*\b(platform|EOL)\b[^}]*\} from 'node:(os|process)'/;

function isBelow(file: SourceFile, folders: readonly string[]): boolean {
  return folders.some((folder) => file.path.startsWith(folder));
}

/** Returns the packages and Node modules that a file loads at run time. */
function loadedPackages(file: SourceFile): string[] {
  return file.imports
    .filter(({ isPackage, isTypeOnly }) => isPackage && !isTypeOnly)
    .map(({ target }) => target);
}

describe('the source files', () => {
  it('are found', () => {
    expect(files.length).toBeGreaterThan(20);
    expect(files.some(({ imports }) => imports.length > 0)).toBe(true);
  });

  it('import only from the folders that FOLDER_IMPORTS allows', () => {
    const wrong: string[] = [];
    for (const { path, imports } of files) {
      const folder = folderOf(path);
      if (folder === undefined) continue;
      const allowed = FOLDER_IMPORTS[folder];
      if (allowed === undefined) wrong.push(`${path}: unknown folder ${folder}`);
      for (const { target, isPackage } of imports) {
        const other = isPackage ? undefined : folderOf(target);
        if (other !== undefined && other !== folder && !allowed?.includes(other)) {
          wrong.push(`${path} imports ${target}`);
        }
      }
    }
    expect(wrong).toEqual([]);
  });

  it('import only from the parts that PART_IMPORTS allows', () => {
    const wrong: string[] = [];
    for (const { path, imports } of files.filter(({ path }) => folderOf(path) !== undefined)) {
      const part = partOf(path);
      if (part === undefined) wrong.push(`${path} belongs to no part`);
      const allowed = [undefined, 'base', part, ...(PART_IMPORTS[part ?? ''] ?? [])];
      for (const { target } of imports) {
        if (!allowed.includes(partOf(target))) wrong.push(`${path} imports ${target}`);
      }
    }
    expect(wrong).toEqual([]);
  });

  it.each([
    ['src/tools/', TOOL_FOLDERS],
    ['src/cli/', Object.values(CLI_LAYERS).flat()],
  ])('of %s import from no higher part of it', (folder, parts) => {
    const partIn = (path: string): string =>
      path.startsWith(folder) ? (path.slice(folder.length).split('/')[0] ?? '') : '';
    const rank = (path: string): number => parts.indexOf(partIn(path));
    const own = files.filter((file) => isBelow(file, [folder]));
    expect(new Set(own.map(({ path }) => partIn(path)))).toEqual(new Set(parts));
    const upward = own.flatMap(({ path, imports }) =>
      imports
        .filter(({ target }) => rank(target) > rank(path))
        .map(({ target }) => `${path} imports ${target}`),
    );
    expect(upward).toEqual([]);
  });

  it('of cli/ have the layers that docs/ARCHITECTURE.md states', () => {
    const page = readFileSync('docs/ARCHITECTURE.md', 'utf8');
    const section = page.split('\n## ').find((text) => text.startsWith('The layers of')) ?? '';
    const stated = [...section.matchAll(/^\| ([^|]+) \| (`[^|]+) \|/gm)].map(
      ([, layer, parts = '']) => [layer, parts.match(/[\w.-]+/g)],
    );
    expect(stated).toEqual(Object.entries(CLI_LAYERS));
  });

  it('outside tools/backup import only its entry files', () => {
    const folder = 'src/tools/backup/';
    const imported = files
      .filter((file) => !isBelow(file, [folder]))
      .flatMap(({ imports }) => imports.filter(({ target }) => target.startsWith(folder)))
      .map(({ target }) => target.slice(folder.length));
    expect(new Set(imported)).toEqual(new Set(BACKUP_ENTRY_FILES));
  });

  it('of the server use no tools but those for backups and for the backlog of a standby', () => {
    const used = files
      .filter((file) => isBelow(file, ['src/server/']))
      .flatMap(({ imports }) => imports.map(({ target }) => target));
    const forbidden =
      /^src\/tools\/(?!(archives|stores|encryption|backup)\/|files\/snapshots\/snapshot-source\.ts|past\/backlog\.ts)/;
    expect(used.filter((target) => forbidden.test(target))).toEqual([]);
  });

  it('follow the import rule that docs/ARCHITECTURE.md states', () => {
    const rows = readFileSync('docs/ARCHITECTURE.md', 'utf8').matchAll(
      /^\| `src\/(\w+)\/` \|([^|]*)\|/gm,
    );
    const stated = [...rows].map(([, folder, imports = '']) => [
      folder,
      imports.match(/\w+/g) ?? [],
    ]);
    expect(Object.fromEntries(stated)).toEqual(FOLDER_IMPORTS);
  });

  it('load the server code only when a command needs it', () => {
    const eager = files
      .filter(({ path }) => /^src\/(commands|cli)\//.test(path))
      .flatMap(({ path, imports }) =>
        imports
          .filter(({ target, isTypeOnly, isLazy }) => {
            return SERVER_PARTS.test(partOf(target) ?? '') && !isTypeOnly && !isLazy;
          })
          .map(({ target }) => `${path} imports ${target}`),
      );
    expect(eager).toEqual([]);
  });

  it('of commands import at most two modules inline', () => {
    const wrong = files
      .filter((file) => isBelow(file, ['src/commands/']))
      .filter(({ imports }) => {
        const inline = imports.filter(({ isLazy }) => isLazy).map(({ target }) => target);
        return new Set(inline).size > 2;
      })
      .map(({ path }) => path);
    expect(wrong).toEqual([]);
  });

  it('load the certificate code only when a client command uses TLS', () => {
    for (const command of ['put', 'get', 'del', 'txn', 'watch']) {
      const loaded = loadedFiles(files, `src/commands/${command}.ts`);
      expect(loaded).toContain('src/client/client.ts');
      expect(loaded.filter((path) => path.startsWith('src/protocol/tls/x509/'))).toEqual([]);
    }
  });

  it('have no import cycles, not even through type imports', () => {
    expect(importCycles(fileImports(files))).toEqual([]);
  });

  it('have no import cycles between the files and subfolders of any folder', () => {
    expect(importCycles(siblingImports(files))).toEqual([]);
  });

  it('have no import cycles between folders', () => {
    const imports = folderImports(files);
    for (const [folder, others] of imports) {
      for (const shared of SHARING_FOLDERS) {
        if (folder.startsWith(`${shared}/`)) others.delete(shared);
      }
    }
    expect(importCycles(imports)).toEqual([]);
  });

  it('keep clock, randomness, files and sockets out of the deterministic core', () => {
    const wrong: string[] = [];
    for (const file of files) {
      if (!isBelow(file, PURE) || partOf(file.path) === 'base/platform') continue;
      const code = IMPURE_CODE.exec(file.code)?.[0];
      if (code !== undefined) wrong.push(`${file.path} uses ${code}`);
      for (const name of loadedPackages(file)) {
        if (IMPURE_MODULE.test(name)) wrong.push(`${file.path} imports ${name}`);
      }
    }
    expect(wrong).toEqual([]);
  });

  it('of servers, proxies and storage read the clock and randomness only through the platform', () => {
    const wrong = files
      .filter((file) =>
        isBelow(file, [
          'src/member/',
          'src/server/peers/',
          'src/server/services/',
          'src/server/',
          'src/server/proxy/',
          'src/storage/',
          'src/tools/files/',
          'src/tools/wal/',
          'src/tools/archives/',
          'src/tools/stores/',
          'src/tools/encryption/',
          'src/tools/backup/',
        ]),
      )
      .filter(({ code }) => /\bDate\.now\b|\bMath\.random\b|\bset(?:Timeout|Interval)\(/.test(code))
      .map(({ path }) => path);
    expect(wrong).toEqual([]);
  });

  it('use sockets and files only in some folders', () => {
    const wrong: string[] = [];
    for (const file of files) {
      for (const name of loadedPackages(file)) {
        if (SOCKET_MODULE.test(name) && !isBelow(file, SOCKET_FOLDERS)) {
          wrong.push(`${file.path} imports ${name}`);
        }
        if (FILE_MODULE.test(name) && !isBelow(file, FILE_FOLDERS)) {
          wrong.push(`${file.path} imports ${name}`);
        }
      }
    }
    expect(wrong).toEqual([]);
  });

  it('get temporary files only from the platform, which keeps them private and removes them', () => {
    const allowed = ['temporary-directory', 'spool', 'room', 'removal-watchdog'].map(
      (name) => `src/base/platform/files/${name}.ts`,
    );
    const wrong = files.filter(
      (file) => !isBelow(file, allowed) && /\btmpdir\b|\bmkdtemp|\.(TMPDIR|TEMP)\b/.test(file.code),
    );
    // The cache has compiled code and no data, and is meant to stay.
    expect(wrong.map(({ path }) => path)).toEqual(['src/base/platform/process/compile-cache.ts']);
  });

  it('use process and console only in the command line and the platform', () => {
    const wrong = files
      .filter((file) => !isBelow(file, ['src/cli/', 'src/commands/', 'src/base/platform/']))
      .filter(({ code }) =>
        /\bprocess\.(exit|argv|env|stdout|stderr|stdin|on)\b|\bconsole\./.test(code),
      )
      .map(({ path }) => path);
    expect(wrong).toEqual([]);
  });

  it('tell operating systems and runtimes apart only in the platform', () => {
    const wrong = files
      .filter((file) => !isBelow(file, ['src/base/platform/']))
      .flatMap(({ path, imports, code, text }) =>
        [
          SYSTEM_CODE.exec(code)?.[0],
          SYSTEM_TEXT.exec(text.replace(/^ *(\/?\*|\/\/).*/gm, ''))?.[0],
          imports.find(({ target }) => target === 'src/base/platform/system.ts')?.target,
        ].flatMap((found) => (found === undefined ? [] : `${path} uses ${found}`)),
      );
    expect(wrong).toEqual([]);
  });

  it('keep terminals, flags and exit codes out of tools/', () => {
    const ofCommandLine = /^(src\/(cli|commands|base\/flags)\/|node:(tty|readline)|@oclif\/)/;
    const words = /\b(Terminal|isTTY|FlagValues|CommandFailure|[eE]xitCode)\b|\bflags\[['`]/;
    const wrong = files
      .filter((file) => isBelow(file, ['src/tools/']))
      .flatMap(({ path, imports, code }) =>
        [
          ...imports.map(({ target }) => target).filter((target) => ofCommandLine.test(target)),
          ...(words.exec(code)?.slice(0, 1) ?? []),
        ].map((found) => `${path} uses ${found}`),
      );
    expect(wrong).toEqual([]);
  });

  it('contain no TODO comments and no suppressed type errors', () => {
    const wrong = files
      .filter(({ text }) =>
        /\bTODO\b|\bFIXME\b|@ts-ignore|@ts-expect-error|not implemented/i.test(text),
      )
      .map(({ path }) => path);
    expect(wrong).toEqual([]);
  });
});
