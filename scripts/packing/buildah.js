import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/**
 * Calls `use` with a function that runs Buildah and returns its output, and with a directory for
 * temporary files. The images are kept there too, so the user's own are not touched. It needs no
 * daemon and no container runtime.
 */
export function withBuildah(use) {
  const work = mkdtempSync(join(tmpdir(), 'etcdkit-image-'));
  const store = [`--root=${work}/images`, `--runroot=${work}/run`, '--storage-driver=vfs'];
  const settings = {
    env: { ...process.env, BUILDAH_ISOLATION: 'chroot', TMPDIR: work },
    stdio: ['ignore', 'pipe', 'inherit'],
    encoding: 'utf8',
  };
  const buildah = (argv, options) =>
    execFileSync('buildah', [...store, ...argv], { ...settings, ...options })?.trim();
  try {
    return use(buildah, work);
  } finally {
    // Without root, only Buildah can remove the files of the image's other users.
    buildah(['rm', '--all']);
    buildah(['rmi', '--all', '--force']);
    rmSync(work, { recursive: true, force: true });
  }
}
