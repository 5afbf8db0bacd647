import { readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { buildEarlierServer, hasEarlierCommit } from '../support/earlier-build.js';
import { PATIENT_FLAGS } from '../support/patience.js';
import { tempDir } from '../support/temp-dir.js';
import { runBlocks } from './run-blocks.js';
import { parseBlocks, shellBlocks } from './shell-blocks.js';

const [SAVE, VERSION, WAIT, ...AFTER_RESTART] = shellBlocks(
  'docs/reference/upgrading.md',
  'The steps',
);
const URLS = [
  '--listen-client-urls=http://127.0.0.1:2379 --advertise-client-urls=http://127.0.0.1:2379',
  '--listen-peer-urls=http://127.0.0.1:2380',
].join(' ');
const TIMEOUTS = PATIENT_FLAGS.join(' ');

/** Returns what an operator does between the blocks of the page. */
const operator = (language: string, text: string) =>
  parseBlocks('the operator', `\`\`\`${language}\n${text.replace(/^ +/gm, '')}\n\`\`\``);

/** Returns a new directory, and the server and the command of an earlier release in it. */
async function withRelease(commit: string) {
  const cwd = await tempDir();
  const server = await buildEarlierServer(join(cwd, 'earlier'), commit);
  const earlier = `ETCDCTL_ENDPOINTS=127.0.0.1:2379 node ${dirname(server)}/etcdkit.js`;
  return { cwd, server, earlier };
}

it.skipIf(!hasEarlierCommit()).each([
  ['0.1.0', '1c24cb78'],
  ['0.2.0', '1e17ecf0'],
])(
  'a data directory and a store of %s (%s) are upgraded and downgraded as the page says',
  async (version, commit) => {
    const { cwd, server, earlier } = await withRelease(commit);
    const blocks = [
      operator(
        'sh',
        `etcdkit() { ${earlier} "$@"; }
        etcdkit version | grep -x 'etcdkit version: ${version}'
        node ${server} --data-dir=member.etcd ${URLS} 2>earlier.log & member=$!
        etcdkit wait --healthy --timeout 2m
        age-keygen -o key.txt; age-keygen -y key.txt >recipients.txt
        etcdkit put color red ${TIMEOUTS}
        ${earlier} backup follow --to backups --recipients-file recipients.txt >follow.log &
        until grep -s Storing follow.log; do sleep 0.1; done
        etcdkit put color green ${TIMEOUTS}
        kill $!; wait $!
        etcdkit put size 3 ${TIMEOUTS}`,
      ),
      SAVE,
      operator('sh', 'unset -f etcdkit'),
      VERSION,
      operator(
        'sh',
        `kill $member; wait $member
        etcdkit serve --data-dir=member.etcd ${URLS} 2>later.log & member=$!`,
      ),
      WAIT,
      AFTER_RESTART,
      operator(
        'console',
        `$ etcdkit get '' --prefix --print-value-only ${TIMEOUTS}
        green
        3
        $ etcdkit backup restore backups --identity key.txt --rev 2 --data-dir first.etcd
        $ etcdkit get color --from first.etcd
        red
        $ ${earlier} get size --from before-upgrade.db
        3`,
      ),
      // The check of a single member, and the way back with the writes since the upgrade.
      operator(
        'console',
        `$ etcdkit put since upgrade ${TIMEOUTS}
        $ kill $member; wait $member
        $ etcdkit verify member.etcd
        $ node ${server} --data-dir=member.etcd ${URLS} 2>>earlier.log &
        $ ${earlier} wait since --value upgrade --timeout 2m
        $ ${earlier} backup verify backups --identity key.txt --all`,
      ),
    ];
    await runBlocks(
      blocks.flat().filter((block) => block !== undefined),
      { cwd },
    );
    const manifests = readdirSync(join(cwd, 'backups')).filter((name) => name.endsWith('Z.json'));
    expect(manifests).toHaveLength(2);
  },
);

it.skipIf(!hasEarlierCommit())('a data directory and a store of 0.2.0 open whole', async () => {
  const { cwd, server, earlier } = await withRelease('1e17ecf0');
  const written = operator(
    'sh',
    `old() { ${earlier} "$@" ${TIMEOUTS}; }
    node ${server} --data-dir=member.etcd ${URLS} 2>earlier.log & member=$!
    ${earlier} wait --healthy --timeout 2m
    age-keygen -o key.txt; age-keygen -y key.txt >recipients.txt
    echo included >settings.txt
    store='--to backups --recipients-file recipients.txt --include settings.txt'
    old user add reader:word
    old role add readers
    old role grant-permission readers read /app/ --prefix
    old user grant-role reader readers
    old put /app/color red
    old put /app/gone soon
    old backup run $store --tag first
    ${earlier} backup follow $store --compression zstd ${TIMEOUTS} >follow.log &
    until grep -s Storing follow.log; do sleep 0.1; done
    old put /app/session open --lease "$(old lease grant 3600 | cut -d ' ' -f 2)"
    old del /app/gone
    old put /app/color green
    until ${earlier} backup list backups --spans | grep '1 to 6'; do sleep 1; done
    kill $!; wait $!
    for revision in 2 3 4 5 6; do
      old get '' --prefix --rev $revision -w json | jq -c .kvs >keys-$revision
    done
    { old lease list; old user get reader; old role get readers; } >others
    old endpoint hashkv -w json | jq '.[0].HashKV.hash' >hash
    kill $member; wait $member`,
  );
  const read = operator(
    'sh',
    `has_all_keys() {
      for revision in 2 3 4 5 6; do
        etcdkit get '' --prefix --rev $revision -w json "$@" | jq -c .kvs | cmp - keys-$revision
      done
    }
    serves_all() {
      etcdkit serve --data-dir="$1" ${URLS} 2>>later.log &
      etcdkit wait --healthy --timeout 2m
      has_all_keys ${TIMEOUTS}
      for question in 'lease list' 'user get reader' 'role get readers'; do
        etcdkit $question ${TIMEOUTS}
      done | cmp - others
      etcdkit endpoint hashkv -w json ${TIMEOUTS} | jq '.[0].HashKV.hash' | cmp - hash
      kill $!; wait $!
    }
    etcdkit verify member.etcd
    serves_all member.etcd
    etcdkit backup verify backups --identity key.txt --all --drill
    etcdkit backup verify backups --identity key.txt --tag first
    has_all_keys --from backups --identity key.txt
    etcdkit backup restore backups --identity key.txt --data-dir restored.etcd --files-to files
    cmp settings.txt "files/$(pwd -P)/settings.txt"
    serves_all restored.etcd`,
  );
  await runBlocks([...written, ...read], { cwd });
  const snapshots = readdirSync(join(cwd, 'backups')).filter((name) => name.includes('.db.'));
  expect(snapshots.toSorted().map((name) => name.split('.db.')[1])).toEqual(['gz.age', 'zst.age']);
});
