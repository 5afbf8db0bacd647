/** The commands of the guides that the guest runs. Loading this fails if a guide has lost them. */
import { readFileSync } from 'node:fs';

const read = (path) => readFileSync(new URL(`../../docs/${path}`, import.meta.url), 'utf8');

/** Returns the only `sh` block of a page that contains `text`. */
function block(page, text) {
  const blocks = [...read(page).matchAll(/^```sh\n(.*?)^```$/gms)].map((match) => match[1]);
  const found = blocks.filter((each) => each.includes(text));
  if (found.length !== 1) throw new Error(`${page} has ${found.length} blocks with "${text}"`);
  return found[0];
}

export const STEPS = {
  install: block('installing.md', 'mkdir /opt/etcdkit'),
  startSingle: block('operating.md', 'enable --now etcd'),
  startMember: block('operating.md', 'cp a/etcd.service'),
  backUpNode: block('backups.md', 'enable --now etcd-follow'),
  restoreNode: block('restoring.md', '--kubeadm --with-files'),
  startNode: block('restoring.md', 'systemctl restart kubelet'),
  startFollower: block('backups.md', 'enable --now etcd-follow').match(/^systemctl .*/m)[0],
  startTimer: block('backups.md', 'enable --now etcd-backup.timer'),
  restoreInPlace: block('restoring.md', 'systemctl start etcd'),
  encryptVolume: block('security.md', 'luksFormat'),
};

export const unitText = (name) => read(`examples/${name}`);

export async function copyUnits(machine, ...names) {
  for (const name of names) await machine.write(`/etc/systemd/system/${name}`, unitText(name));
}

/** What "etcd without Kubernetes" asks for before a unit is started, for a directory as the store. */
export async function prepareBackups(machine) {
  await machine.show(`age-keygen -o key.txt; age-keygen -y key.txt >recipients.txt
    install -D -m 644 -t /etc/etcdkit recipients.txt`);
  // An emulated processor needs the longer time-outs.
  const settings =
    'BACKUP_TO=/var/backups/etcd BACKUP_KUBERNETES=false ETCDCTL_{DIAL,COMMAND}_TIMEOUT=60s';
  await machine.show(`umask 077; printf '%s\\n' ${settings} >/etc/etcdkit/backup.env`);
  await copyUnits(machine, 'etcd-follow.service', 'etcd-backup.service', 'etcd-backup.timer');
}
