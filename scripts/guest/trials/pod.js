/** The image under containerd and a kubelet: as the chart's pod, and as kubeadm's. */
import assert from 'node:assert/strict';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { run } from '../../prerequisites.js';
import { POD_HOST, staticPod } from '../static-pod.js';
import { ETCDCTL, kubernetesDirectory, script, valueAt } from '../system.js';

const MANIFEST = '/etc/kubernetes/manifests/etcd.yaml';
const KUBELET = 'curl -sf 127.0.0.1:10255';
const SERVER = `$(ss -Hltnp 'sport = 2379' | grep -oPm 1 '(?<=pid=)\\d+')`;
const KUBEADM = `apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: { advertiseAddress: 192.0.2.1 }
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.34.0
encryptionAlgorithm: ECDSA-P256
etcd: { local: { imageRepository: localhost/etcdkit, imageTag: 3.7.1 } }
`;

export async function trial(machine, { image = buildImage(machine.directory) }) {
  const bin = kubernetesDirectory();
  const pod = staticPod(join(bin, 'helm'), '/etc/etcd-tls');
  await machine.bootWith([image, join(bin, 'kubelet'), join(bin, 'kubeadm')]);
  await machine.run(
    `IMAGE='${basename(image)}'\n${script('containerd.sh')}${script('kubelet.sh')}`,
  );
  await machine.show('containerd --version; ./kubelet --version');
  await runChart(machine, pod);
  await runKubeadm(machine, pod.spec.containers[0].image);
  return "the chart's pod is ready, confined, makes a backup and survives a kill; kubeadm's pod is ready";
}

function buildImage(directory) {
  const image = join(directory, 'image.tar');
  run(process.execPath, [fileURLToPath(new URL('../../image.js', import.meta.url)), '--to', image]);
  return image;
}

function untilReady(machine, namespace, restarts) {
  return machine.until(`${KUBELET}/pods | jq -c '.items[] | select(.metadata.namespace == "${namespace}")
    | .status.containerStatuses[0]' | tee /dev/stderr | grep '"ready":true,"restartCount":${restarts},'`);
}

async function runChart(machine, pod) {
  const flags = '--cacert=/etc/etcd-tls/ca.crt --cert=/etc/etcd-tls/tls.crt';
  const client = `--endpoints=https://${POD_HOST}:2379 ${flags} --key=/etc/etcd-tls/tls.key`;
  const asSecret = `install -D -m 440 -g ${pod.spec.securityContext.fsGroup}`;
  await machine.run(`echo 127.0.0.1 ${POD_HOST} >>/etc/hosts
    etcdkit cluster init a=${POD_HOST} --to certificates; cd certificates/members/a
    ${asSecret} peer.crt /etc/etcd-tls/tls.crt
    ${asSecret} peer.key /etc/etcd-tls/tls.key
    ${asSecret} peer-ca.crt /etc/etcd-tls/ca.crt`);
  await machine.write(MANIFEST, JSON.stringify(pod));
  await untilReady(machine, 'default', 0);
  await machine.show(`${ETCDCTL} ${client} put /trial kept`);

  const status = await machine.show(`cd /proc/${SERVER}
    grep -E '^(Uid|CapBnd|NoNewPrivs|Seccomp):' status; grep -o '^overlay / overlay r.' mounts`);
  assert.match(status, /^Uid:\t65532.*\nCapBnd:\t0+\nNoNewPrivs:\t1\nSeccomp:\t2\n.* ro$/);
  for (const probe of ['Startup', 'Liveness', 'Readiness']) {
    await machine.until(`${KUBELET}/metrics/probes | grep '"${probe}",result="successful"'`);
  }
  await machine.show(`${KUBELET}/metrics/probes | grep -o 'probe_type=[^,]*,result.*'`);
  const store = '/var/lib/kubelet/pods/*/volumes/*/backups/backups';
  await machine.until(`ls ${store}/*.json`);
  await machine.show(`etcdkit backup verify ${store}`);

  await machine.show(`kill -KILL ${SERVER}`);
  await untilReady(machine, 'default', 1);
  assert.equal(await valueAt(machine, '/trial', client), 'kept');
  await machine.show(`grep -hE '"level":"(warn|error)"' /var/log/pods/*/etcd/*.log |
    grep -o '"msg":"[^"]*"' | sort | uniq -c`);
  // As process 1 of its container, the server must end on SIGTERM, before the kubelet's SIGKILL.
  await machine.show(`pid=${SERVER}; rm ${MANIFEST}; timeout 25 tail -f /dev/null --pid=$pid`);
}

async function runKubeadm(machine, image) {
  const pki = '/etc/kubernetes/pki/etcd';
  const client = `--cacert=${pki}/ca.crt --cert=${pki}/server.crt --key=${pki}/server.key`;
  await machine.until(`${KUBELET}/pods | jq -e '.items | length == 0'`);
  await machine.write('/root/kubeadm.yaml', KUBEADM);
  await machine.show(`ctr -n k8s.io images tag docker.io/library/${image} localhost/etcdkit/etcd:3.7.1
    for phase in 'certs etcd-'{ca,server,peer} 'etcd local'; do
    ./kubeadm init phase $phase --config kubeadm.yaml; done`);
  await untilReady(machine, 'kube-system', 0);
  await machine.show(`${ETCDCTL} --endpoints=https://127.0.0.1:2379 ${client} put /trial kubeadm`);
}
