const SOURCE = 'src/cli/ui/page';

/**
 * Bundles the page of `etcdkit ui` for browsers.
 * @param build runs esbuild
 * @param writeOutput writes a file
 */
export async function buildPage(build, writeOutput) {
  const { outputFiles } = await build({
    entryPoints: ['page.tsx', 'page.css', 'index.html', 'icon.svg'].map(
      (name) => `${SOURCE}/${name}`,
    ),
    loader: { '.html': 'copy', '.svg': 'copy' },
    outdir: 'dist/page',
    bundle: true,
    minify: true,
    format: 'esm',
    target: 'es2023',
    jsx: 'automatic',
    jsxImportSource: 'preact',
    write: false,
  });
  for (const { path, contents } of outputFiles) writeOutput(path, contents);
}
