import { expect, it } from 'vitest';
import { Site } from './site.js';

it.each(['restored', 'accepted'])(
  'doctor reports what a drill has found of an emptied cluster, until it is %s',
  async (end) => {
    const site = await Site.start(true);
    const doctor = async () => JSON.parse((await site.run('doctor --context=prod -w=json')).stdout);
    const ids = async () => (await doctor()).verdicts.map(({ id }: { id: string }) => id);
    for (const key of 'abcdef') await site.member.put(key, 'value');
    await site.backUp();
    await site.replaceBy();
    await site.backUp();
    expect(await ids()).not.toContain('cluster-emptied');

    expect((await site.run('backup verify STORE --drill')).exitCode).toBe(1);
    const { verdicts, notes } = await doctor();
    expect(verdicts[0].id).toBe('cluster-emptied');
    expect(notes.join()).toMatch(/last recorded drill, .* failed: the cluster has come back empty/);
    const [backUp, drill] = verdicts[0].next.map(({ command }: { command: string }) =>
      command.replace('etcdkit ', ''),
    );
    const { stderr } = await site.run(drill);
    if (end === 'accepted') {
      await site.succeed(/backup verify .*--accept-reset/.exec(stderr)?.[0] ?? '');
    } else {
      await site.restore('--timeline=1');
      await site.succeed(backUp);
    }
    expect(await ids()).not.toContain('cluster-emptied');
    await site.succeed(drill);
    expect((await doctor()).notes.join()).toMatch(/last recorded drill, .* passed/);
  },
);
