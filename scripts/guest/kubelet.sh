# Runs in the guest after containerd.sh: starts a kubelet without an API server, also at each later boot.
# The node's name is 0, so that the static pod `etcd` gets the name of a StatefulSet's first pod.
[ -e /dev/virtio-ports/agent ] || exit 1
mkdir -p /etc/kubernetes/manifests
cat >/etc/kubernetes/kubelet.yaml <<'END'
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
staticPodPath: /etc/kubernetes/manifests
cgroupDriver: systemd
enableServer: false
address: 127.0.0.1
readOnlyPort: 10255
authentication: { webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
makeIPTablesUtilChains: false
END
cat >/etc/systemd/system/kubelet.service <<'END'
[Unit]
After=containerd.service
[Service]
ExecStartPre=ip address replace 192.0.2.1/32 dev lo
ExecStart=/root/kubelet --config=/etc/kubernetes/kubelet.yaml --hostname-override=0 --node-ip=192.0.2.1
[Install]
WantedBy=multi-user.target
END
ctr -n k8s.io images import "$IMAGE"
systemctl enable --now kubelet
