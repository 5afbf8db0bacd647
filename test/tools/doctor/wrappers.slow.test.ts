/** What the doctor makes of a wrapper is what the wrapper really passes on, or else a gap. */

import { chmod } from 'node:fs/promises';
import { execa } from 'execa';
import { expect, it } from 'vitest';
import { stringify } from 'yaml';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { launchesIn } from '../../../src/tools/doctor/collect/settings/launches.js';
import { stoppedMember } from './stopped-member.js';

const OUTER = { ETCD_NAME: 'm', OPTIONS: ' --a=1  --b=2', EMPTY: '' };
/** Takes the place of etcd, and prints what it gets. */
const REPORTER = `#!${process.execPath}
const variables = Object.entries(process.env).filter(([name]) => name.startsWith('ETCD_'));
console.log(JSON.stringify({ words: process.argv.slice(2), variables: Object.fromEntries(variables) }));`;

/** Reads a unit that runs `command`, in whose words `ROOT` is a directory with some scripts. */
async function unitWith(command: readonly string[]) {
  const { root, write } = await stoppedMember();
  const rooted = (text: string) => text.replaceAll('ROOT', root);
  const files = {
    etcd: REPORTER,
    site: '# the site\nETCD_DATA_DIR=/data\nexport ETCD_METRICS="$ETCD_NAME"\n',
    start: '#!/usr/bin/env bash\nset -euo pipefail\n. ROOT/site\nexec ROOT/etcd --c \\\n  "$@"\n',
    docker: '#!/bin/sh\n/usr/bin/docker run -v ROOT:/store quay.io/coreos/etcd etcd "$@"\n',
  };
  for (const [name, text] of Object.entries(files))
    await chmod(await write(name, rooted(text)), 0o755);
  const words = command.map(rooted);
  const quoted = (text: string) => JSON.stringify(text).replaceAll('$', '$$$$');
  const assignments = Object.entries(OUTER).map(([name, value]) => `"${name}=${value}"`);
  const text = `[Service]\nEnvironment=${assignments.join(' ')}\nExecStart=${words.map(quoted).join(' ')}\n`;
  const [launch] = await launchesIn(nodeFs, await write('store.service', text), text);
  return { root, words, launch };
}

const bash = (script: string, ...args: string[]) => ['/bin/bash', '-c', script, ...args];

it.each([
  bash('GOMAXPROCS=$(nproc) ROOT/etcd'),
  bash(`ETCD_NAME=other ROOT/etcd --name="$ETCD_NAME" $OPTIONS "$OPTIONS" $EMPTY "$EMPTY"`),
  bash('ETCD_METRICS=private; ETCD_NAME=n; export ETCD_A="a b" ETCD_B=$OPTIONS; exec ROOT/etcd'),
  bash(`ulimit -n 100 && unset ETCD_NAME && ROOT/etcd --cors=* --x='a  b'c\\ d 2>&1 | tee`),
  bash(`A=--a; A+=" --b"; echo starting >&2; ROOT/etcd $A --name=\${ETCD_NAME:-x} # note`),
  bash('exec ROOT/etcd "$@" "$1"', '--', '--a', 'b c'),
  bash('. ROOT/site; ROOT/etcd --data-dir $ETCD_DATA_DIR'),
  ['/bin/sh', '-ec', 'set -a; . ROOT/site; set +a; ETCD_X=1; exec nice -n 5 ROOT/etcd'],
  ['/usr/bin/env', 'ETCD_NAME=e', 'sh', '-c', 'env ETCD_A=$ETCD_NAME ROOT/etcd'],
  ['ROOT/start', '--d=1 2'],
  ['/bin/bash', 'ROOT/start'],
])('follows %s %s %s', async (...command) => {
  const { words, launch } = await unitWith(command);
  const [program = '', ...args] = words;
  const env = { ...OUTER, PATH: process.env.PATH };
  const { stdout } = await execa(program, args, { env, extendEnv: false, stdin: 'ignore' });
  const variables = launch?.variables.filter(({ name }) => name.startsWith('ETCD_')) ?? [];
  expect(launch).toMatchObject({ gaps: [], misreadings: [] });
  expect({
    words: launch?.words.map(({ text }) => text),
    variables: Object.fromEntries(variables.map(({ name, value }) => [name, value])),
  }).toEqual(JSON.parse(stdout));
});

it.each([
  bash('rm -r /data; ROOT/etcd'),
  bash('echo name: x >/etc/member.yml; ROOT/etcd'),
  bash('echo name: x | tee /etc/member.yml; ROOT/etcd'),
  bash('. ROOT/missing; ROOT/etcd'),
  bash('if [ -d /data ]; then export ETCD_NAME=x; fi; ROOT/etcd'),
  bash('true || export ETCD_NAME=x; ROOT/etcd'),
  bash('ROOT/etcd --a; ROOT/etcd --b'),
  bash('export $(cat ROOT/site); ROOT/etcd'),
  bash('eval "ROOT/etcd $OPTIONS"'),
  bash('ROOT/etcd --{listen,advertise}-client-urls=x'),
  bash('ROOT/etcd --data-dir ~/data'),
  bash('ROOT/etcd "open'),
  bash('docker run -v /data/$(hostname):/store quay.io/coreos/etcd etcd'),
  ['/bin/bash', '-lc', 'ROOT/etcd'],
  ['/usr/bin/env', '-i', 'ROOT/etcd'],
])('leaves a gap for %s %s %s', async (...command) => {
  const { launch } = await unitWith(command);
  expect(launch?.gaps).toEqual([expect.stringContaining('before it starts etcd')]);
});

it('follows a script into the container that it starts', async () => {
  const { root, launch } = await unitWith(['ROOT/docker', '--data-dir=/store']);
  expect(launch).toMatchObject({
    gaps: [],
    words: [{ text: '--data-dir=/store' }],
    volumes: [{ hostPath: root, mountPath: '/store' }],
  });
});

it('names the line of a script, and judges no value that is known only at the start', async () => {
  const { write, doctor } = await stoppedMember();
  const firstFor = async (interval: string) => {
    const script = `export ETCD_NAME=$(hostname)\nexec etcd --name=$IP \\\n  --heartbeat-interval=${interval}\n`;
    const env = [{ name: 'IP', valueFrom: { fieldRef: { fieldPath: 'status.podIP' } } }];
    const containers = [{ command: ['sh', '-c', script], env }];
    const file = await write('pod.yaml', stringify({ spec: { containers } }));
    return (await doctor([`--settings=${file}`])).first;
  };
  expect((await firstFor('soon'))?.evidence.join()).toContain('line 9: --heartbeat-interval=soon');
  expect((await firstFor('$(cat /interval)'))?.id).toBe('no-answer');
});

it('does not let a shell replace what systemd or Compose replaces before it', async () => {
  const script = `D=/data; etcd --data-dir=\${D}/m`;
  const service = { image: 'etcd', command: ['sh', '-c', script] };
  const { write } = await stoppedMember();
  for (const text of [
    `[Service]\nExecStart=/bin/sh -c "${script}"`,
    stringify({ services: { db: service } }),
  ]) {
    const [launch] = await launchesIn(nodeFs, await write('settings', text), text);
    expect(launch?.gaps, text).toHaveLength(1);
  }
});
