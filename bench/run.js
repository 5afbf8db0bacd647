/**
 * `npm run bench`: bundles the TypeScript in this folder, whose imports Node.js cannot resolve, and
 * starts it. It measures the built bin/etcd.js and a real etcd. For profiling, our server is
 * bundled separately without minification.
 */
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const root = fileURLToPath(new URL('..', import.meta.url));
const outdir = `${root}node_modules/.cache/etcdkit-bench`;
const isProfiled = process.argv.some((argument) => argument.startsWith('--profile'));
await build({
  entryPoints: {
    main: `${root}bench/main.ts`,
    child: `${root}bench/load/child.ts`,
    'library-call': `${root}bench/breadth/library-call.ts`,
    ...(isProfiled ? { server: `${root}bench/profiling/profiled-server.ts` } : {}),
  },
  outdir,
  outExtension: { '.js': '.mjs' },
  bundle: true,
  splitting: true,
  format: 'esm',
  platform: 'node',
  target: 'node26',
  packages: 'external',
});
const { main } = await import(`${outdir}/main.mjs`);
process.exitCode = await main(process.argv.slice(2), {
  loadProgram: `${outdir}/child.mjs`,
  libraryCall: `${outdir}/library-call.mjs`,
  ourTools: `${root}bin`,
  heapProbe: `${root}bench/ageing/probe.cjs`,
  ourProgram: isProfiled ? `${outdir}/server.mjs` : `${root}bin/etcd.js`,
});
