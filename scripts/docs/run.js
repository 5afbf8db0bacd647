/** Bundles the TypeScript in this folder, whose imports Node.js cannot resolve, and starts it. */
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const root = fileURLToPath(new URL('../..', import.meta.url));
const outfile = `${root}node_modules/.cache/etcdkit-docs/main.mjs`;
await build({
  entryPoints: [`${root}scripts/docs/main.ts`],
  outfile,
  bundle: true,
  format: 'esm',
  platform: 'node',
  target: 'node26',
  packages: 'external',
});
process.chdir(root);
const { main } = await import(outfile);
await main(process.argv.slice(2));
