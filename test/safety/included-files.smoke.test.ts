/** A drill does not pass while an included file is in no backup. */

import { join } from 'node:path';
import { expect, it } from 'vitest';
import { controlPlane, put } from '../commands/recovery/node.js';
import { run } from './support.js';

it('a drill fails for an unread file, also if the others are not of a control plane', async () => {
  const { root, key, backup, secret, verify } = await controlPlane();
  await secret('db', 'key1');
  const late = join(root, 'late.conf');
  const line = `${backup} ${key.write} --include=${put(join(root, 'app.conf'))} --include=${late}`;
  expect(await run(line)).toMatchObject({ exitCode: 6, stderr: expect.stringContaining(late) });
  expect(await verify('--drill')).toMatchObject({
    exitCode: 1,
    stdout: expect.stringContaining('some could not be read for any backup'),
  });

  put(late);
  expect(await run(line)).toMatchObject({ exitCode: 0 });
  expect(await verify('--drill')).toMatchObject({ exitCode: 0 });
});
