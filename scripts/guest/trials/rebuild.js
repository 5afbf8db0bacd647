/** A control-plane node of kubeadm is backed up, lost and rebuilt by the guide, under a real kubelet. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { STEPS } from '../manual.js';
import { kubernetesDirectory, mountNew, realEtcd, removeDebianMember, script } from '../system.js';

const ADDRESS = '192.0.2.1';
/** A second disk, which outlives the node. It stands for the bucket and for the operator's machine. */
const OUTSIDE = '/mnt/outside';
const STORE = `${OUTSIDE}/store`;
/** An emulated processor needs minutes to start an API server. */
const START_SECONDS = 1100;
const PATIENCE = 'ETCDCTL_DIAL_TIMEOUT=120s\nETCDCTL_COMMAND_TIMEOUT=120s\n';
const API = `curl -sSf -m 120 --cacert ${OUTSIDE}/ca.crt --cert ${OUTSIDE}/admin.pem https://${ADDRESS}:6443`;
const SECRETS = '/api/v1/namespaces/default/secrets';

/** What the machine's image and the packages of Kubernetes would install. */
const INSTALLED = {
  '/lib/systemd/system/kubelet.service': `[Unit]
After=containerd.service
[Service]
ExecStartPre=ip address replace ${ADDRESS}/32 dev lo
ExecStart=/usr/bin/kubelet
Restart=always
StartLimitInterval=0
RestartSec=10
[Install]
WantedBy=multi-user.target`,
  '/lib/systemd/system/kubelet.service.d/10-kubeadm.conf': `[Service]
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
EnvironmentFile=-/etc/default/kubelet
ExecStart=
ExecStart=/usr/bin/kubelet --config=/var/lib/kubelet/config.yaml --kubeconfig=/etc/kubernetes/kubelet.conf \\
  $KUBELET_KUBEADM_ARGS $KUBELET_EXTRA_ARGS`,
};

/** What the operator adds. Without a default route, the kubelet needs its address. */
const CONFIGURED = {
  '/etc/systemd/system/kubelet.service.d/20-address.conf': `[Service]
Environment=KUBELET_EXTRA_ARGS=--node-ip=${ADDRESS}`,
  '/etc/control/audit.yaml': 'apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: None}]',
  '/etc/control/admission.yaml': `apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins: [{name: PodSecurity, path: /etc/admission/pss.yaml}]`,
  '/etc/admission/pss.yaml':
    'apiVersion: pod-security.admission.config.k8s.io/v1\nkind: PodSecurityConfiguration',
  '/etc/control/enc.yaml': `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers: [{aescbc: {keys: [{name: key1, secret: ${Buffer.alloc(32, 1).toString('base64')}}]}}]`,
  '/root/kubeadm.yaml': `apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: ${ADDRESS}}
timeouts: {controlPlaneComponentHealthCheck: 30m}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.34.0
imageRepository: localhost
encryptionAlgorithm: ECDSA-P256
etcd:
  local:
    imageTag: "1"
    extraArgs: [{name: election-timeout, value: "5000"}, {name: heartbeat-interval, value: "500"}]
apiServer:
  extraArgs:
  - {name: audit-policy-file, value: /etc/control/audit.yaml}
  - {name: audit-log-path, value: /var/log/audit/log}
  - {name: admission-control-config-file, value: /etc/control/admission.yaml}
  - {name: encryption-provider-config, value: /etc/control/enc.yaml}
  - {name: etcd-healthcheck-timeout, value: 30s}
  - {name: etcd-readycheck-timeout, value: 30s}
  extraVolumes:
  - {name: control, hostPath: /etc/control, mountPath: /etc/control, readOnly: true}
  - {name: admission, hostPath: /etc/admission, mountPath: /etc/admission, readOnly: true}
  - {name: audit, hostPath: /var/log/audit, mountPath: /var/log/audit, pathType: Directory}`,
};

export async function trial(machine) {
  await installPrograms(machine);
  await machine.shutDown();
  machine.copyDisk('root', 'new');

  await machine.boot();
  await startControlPlane(machine);
  await createSecret(machine, 'early');
  await machine.show(`age-keygen -o ${OUTSIDE}/key.txt`);
  const recipient = await machine.run(`age-keygen -y ${OUTSIDE}/key.txt`);
  await machine.show(
    typed(STEPS.backUpNode.replace('age1...', recipient).replace(/^EOF/m, `${PATIENCE}EOF`)),
  );
  await untilFollowing(machine);

  await machine.reboot();
  await untilReady(machine);
  await untilFollowing(machine);
  await createSecret(machine, 'late');
  const read = `--from ${STORE} --identity ${OUTSIDE}/key.txt`;
  await machine.until(`etcdkit get /registry/secrets/default/late ${read} --keys-only | grep late`);
  const drill = await machine.show(`etcdkit backup verify ${read} --drill`);
  assert.match(drill, /files of guest: sound.*keys of guest: sound/s);
  assert.doesNotMatch(drill, /Note|Warning/);

  console.log('  (the node is lost, and replaced by one that has only its packages)');
  await machine.run(`sync -f ${OUTSIDE}`);
  await machine.kill();
  machine.copyDisk('new', 'root');
  await machine.boot();
  await recover(machine);
  for (const name of ['early', 'late'])
    assert.equal(
      await machine.show(`${API}${SECRETS}/${name} | jq -r '.data.word | @base64d'`),
      name,
    );
  await untilFollowing(machine);
  await machine.show(
    `[ ! -e key.txt ]; journalctl -o cat -b -u etcd-follow; etcdkit backup list ${STORE}`,
  );
  return 'the kubelet starts the restored etcd and API server, both Secrets are there, and the backup runs again';
}

/** Fits commands of the guide to the guest, which has no bucket, and is slow. */
function typed(commands) {
  return `export ${PATIENCE.replace('\n', ' ')}${commands.replace(/'s3:.*?'/, STORE)}`;
}

async function installPrograms(machine) {
  const programs = ['kubelet', 'kubeadm', 'kube-apiserver'];
  const outside = machine.addDisk('outside');
  await machine.bootWith([
    ...programs.map((name) => join(kubernetesDirectory(), name)),
    realEtcd(),
  ]);
  await removeDebianMember(machine);
  await mountNew(machine, outside, 'ext4', OUTSIDE);
  await machine.run(`${script('containerd.sh')}
    import_image localhost/etcd:1 '["etcd"]' /root/etcd
    import_image localhost/kube-apiserver:v1.34.0 '["kube-apiserver"]' /root/kube-apiserver /lib64/ld-linux-x86-64.so.2
    mv kubelet kubeadm /usr/bin; rm etcd kube-apiserver`);
  for (const [path, text] of Object.entries(INSTALLED)) await machine.write(path, `${text}\n`);
  await machine.run('systemctl enable kubelet');
}

async function startControlPlane(machine) {
  for (const [path, text] of Object.entries(CONFIGURED)) await machine.write(path, `${text}\n`);
  // The controller manager and the scheduler would only take the one processor.
  await machine.show(`mkdir /var/log/audit; systemctl daemon-reload
    for phase in 'certs all' 'kubeconfig '{admin,super-admin,kubelet} 'etcd local' 'control-plane apiserver' kubelet-start; do
    kubeadm init phase $phase --config kubeadm.yaml >/dev/null; done`);
  await machine.run(`cp /etc/kubernetes/pki/ca.crt ${OUTSIDE}
    awk '/client-.*-data/ { print $2 }' /etc/kubernetes/super-admin.conf | base64 -d >${OUTSIDE}/admin.pem`);
  await untilReady(machine);
}

/** Runs the guide's restore, and then every command that it prints. */
async function recover(machine) {
  await machine.run(`cp ${OUTSIDE}/key.txt .`);
  const report = await machine.show(typed(STEPS.restoreNode));
  assert.doesNotMatch(report, /Warning/);
  const printed = report.match(/(?<=^ {5})\S.*/gm);
  assert.ok(printed.join('\n').includes(STEPS.startNode.trim()));
  for (const command of printed) {
    if (!command.startsWith('etcdkit doctor')) await machine.show(typed(command));
    else await untilReady(machine).then(() => examine(machine, command));
  }
}

/** The doctor rightly finds an emulated machine slow. It must find nothing else. */
async function examine(machine, command) {
  const ids = await machine.show(typed(`${command} -w json | jq -r '.verdicts[].id'`));
  assert.deepEqual(
    ids.split('\n').filter((id) => id !== '' && !/slow|starved/.test(id)),
    [],
  );
}

async function untilReady(machine) {
  await machine.until(`sleep 10; ${API}/readyz && ${API}/api/v1/namespaces/default`, START_SECONDS);
  await machine.show('ctr -n k8s.io containers list | grep -v pause');
}

function untilFollowing(machine) {
  return machine.until(`journalctl -b -u etcd-follow | grep 'Storing all'`, START_SECONDS);
}

function createSecret(machine, name) {
  const secret = JSON.stringify({ metadata: { name }, stringData: { word: name } });
  return machine.run(`${API}${SECRETS} -H 'Content-Type: application/json' -d '${secret}'`);
}
