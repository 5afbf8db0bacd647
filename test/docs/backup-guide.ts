import { join } from 'node:path';
import { shellWord } from '../../src/base/shell-word.js';
import { Machine, type Service } from '../support/nodes/machine.js';
import { ROOT, readDocument } from './markdown.js';
import { parseBlocks, shellBlocks, stepsOf } from './shell-blocks.js';
import { unitScript } from './unit-script.js';

const PAGE = 'docs/backups.md';
const SET_UP = 'Back up a control plane';

/** Returns the commands of each block under a heading of a guide. */
export const commandsUnder = (heading: string, page = PAGE): string[] =>
  shellBlocks(page, heading)
    .flatMap(stepsOf)
    .map(({ commands }) => commands);

/** Returns the lines that a section adds to `backup.env`. */
export const settingsUnder = (heading: string): string =>
  parseBlocks(PAGE, readDocument(PAGE))
    .filter((block) => block.heading === heading && block.language === 'ini')
    .map(({ text }) => text)
    .join('');

export const untilFollowing = (follower: Service): Promise<void> =>
  follower.until('changes are stored', () => follower.log().includes('Storing all changes'));

/** Returns a reader of the backup guide who has made a key. A directory stands for the bucket. */
export async function operatorIn(network: string) {
  const [makeKey = '', install = ''] = commandsUnder(SET_UP);
  const own = await Machine.create(network, 'workstation');
  const [recipient = ''] = /age1\w+/.exec(await own.run(makeKey)) ?? [];
  const store = shellWord(join(own.root, 'store'));
  const type = (machine: Machine, commands: string): Promise<string> =>
    machine.run(
      commands
        .replace('age1...', recipient)
        .replace(/'s3:.*?'/, store)
        .replace('/opt/etcdkit/', shellWord(ROOT)),
    );
  return {
    /** Has `key.txt` and `store`. */
    own,
    store,
    recipient,
    type,
    /** Runs the guide's commands, and in systemd's place the unit that they enable. */
    async setUpBackup(machine: Machine, settings = ''): Promise<Service> {
      const [, commands = '', unit] = /^(.*)systemctl enable --now (\S+)\n$/s.exec(install) ?? [];
      await type(machine, commands.replace(/^EOF$/m, `${settings}EOF`));
      const follower = machine.start(unitScript(await machine.read(`/etc/systemd/system/${unit}`)));
      await untilFollowing(follower);
      return follower;
    },
    /** Runs the unit of the test restore, and returns its output. */
    async drill(): Promise<string> {
      await own.write('/etc/etcdkit/backup.env', `BACKUP_TO=${store}\n`);
      await own.write('/etc/etcdkit/key.txt', await own.read('key.txt'));
      return own.run(unitScript(readDocument('docs/examples/etcd-drill.service')));
    },
    /** Returns an empty machine with the name of a lost one, and with `key.txt`. */
    async replace(lost: Machine): Promise<Machine> {
      await lost.powerOff();
      const machine = await Machine.create(network, lost.name);
      await machine.write('key.txt', await own.read('key.txt'));
      return machine;
    },
  };
}
