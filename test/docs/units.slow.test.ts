import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { tempDir } from '../support/temp-dir.js';
import { readDocument } from './markdown.js';

const hasSystemd = !spawnSync('systemd-analyze', ['--version']).error;

it.skipIf(!hasSystemd)('systemd accepts all units of docs/examples without a remark', async () => {
  const cwd = await tempDir();
  const files = readdirSync(new URL('../../docs/examples', import.meta.url));
  const paths: string[] = [];
  for (const unit of files.filter((name) => /\.(service|timer)$/.test(name))) {
    const text = readDocument(`docs/examples/${unit}`);
    await writeFile(join(cwd, unit), text.replaceAll('/usr/local/bin/etcdkit', process.execPath));
    paths.push(join(cwd, unit));
  }
  const { status, stderr } = spawnSync('systemd-analyze', ['verify', ...paths], {
    encoding: 'utf8',
  });
  expect([status, /etcd[\w-]*\.(service|timer)/.test(stderr)], stderr).toEqual([0, false]);
});
