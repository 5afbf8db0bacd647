import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { IS_WINDOWS } from '../../../src/base/platform/system.js';
import { run } from '../../safety/support.js';
import { sampled } from '../../support/scale.js';
import { controlPlane, encryptionConfig, put } from './node.js';

/* What the drill and the doctor say about a refusal. `test/interop/node-settings` checks which files are refused. */

describe.skipIf(IS_WINDOWS)('an EncryptionConfiguration', () => {
  const SOUND = encryptionConfig('key1');
  const UNKNOWN_FIELD = SOUND.replace('{', '{"c2VjcmV0":1,');

  async function examined(text: string, image: string | undefined, hasSecret: boolean) {
    const { endpoint, node, secret, backUpNode, verify } = await controlPlane();
    const manifest = join(node.manifests, 'kube-apiserver.yaml');
    const pod = JSON.parse(readFileSync(manifest, 'utf8'));
    pod.spec.containers[0].image = image;
    put(manifest, JSON.stringify(pod));
    put(node.config, text);
    if (hasSecret) await secret('db', 'key1');
    await backUpNode();
    const drill = await verify('--drill');
    const doctor = await run(`doctor ${node.flag} --endpoints=${endpoint} -w=json`);
    const said = [drill.stdout + drill.stderr, doctor.stdout];
    expect(said.join()).not.toContain('c2VjcmV0');
    const verdicts = said.map(
      (each) => /(does not|may not) start with \S+enc\.yaml/.exec(each)?.[1],
    );
    return {
      exitCode: drill.exitCode,
      verdicts,
      hasVerdict: doctor.stdout.includes('at-rest-key-wrong'),
    };
  }

  it.each(
    sampled<[string, string, boolean]>(
      [
        ['two providers in one item', SOUND.replace('{"aescbc"', '{"identity":{},"aescbc"'), true],
        ['secrets beside *.*', SOUND.replace('"secrets"', '"secrets","*.*"'), true],
        ['an unknown field', UNKNOWN_FIELD, true],
        ['a long key, before any Secret', SOUND.replace('="', 'AAAAA"'), false],
        ['broken YAML, before any Secret', SOUND.slice(0, -1), false],
      ],
      2,
    ),
  )('with %s fails the drill and the doctor', async (_, text, hasSecret) => {
    expect(await examined(text, 'registry:5000/kube-apiserver:v1.31.0', hasSecret)).toEqual({
      exitCode: 1,
      verdicts: ['does not', 'does not'],
      hasVerdict: true,
    });
  });

  it.each([
    ['kube-apiserver:v1.30.4', undefined],
    [undefined, 'may not'],
  ])('with an unknown field does not fail them for the image %s', async (image, verdict) => {
    expect(await examined(UNKNOWN_FIELD, image, true)).toEqual({
      exitCode: 0,
      verdicts: [verdict, verdict],
      hasVerdict: false,
    });
  });

  it('is judged too if it is given to the drill', async () => {
    const { root, secret, backUpNode, verify } = await controlPlane();
    await secret('db', 'key1');
    await backUpNode();
    const given = put(`${root}/given.yaml`, SOUND.replace('"secrets"', '"secrets","secrets"'));
    expect(await verify(`--drill --encryption-provider-config=${given}`)).toMatchObject({
      exitCode: 1,
      stdout: expect.stringContaining(`does not start with ${given}`),
    });
  });
});
