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

it.skipIf(!hasEarlierCommit())(
  'a data directory and a store of 1c24cb78 are upgraded and downgraded as the page says',
  async () => {
    const cwd = await tempDir();
    const server = await buildEarlierServer(join(cwd, 'earlier'), '1c24cb78');
    const earlier = `ETCDCTL_ENDPOINTS=127.0.0.1:2379 node ${dirname(server)}/etcdkit.js`;
    const blocks = [
      operator(
        'sh',
        `etcdkit() { ${earlier} "$@"; }
        etcdkit version | grep -x 'etcdkit version: 0.1.0'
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
