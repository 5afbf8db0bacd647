# Runs in the guest: starts containerd and a kubelet without an API server, also at each later boot.
# The node's name is 0, so that the static pod `etcd` gets the name of a StatefulSet's first pod.
[ -e /dev/virtio-ports/agent ] || exit 1
mkdir -p /etc/kubernetes/manifests
cat >/etc/containerd/config.toml <<'END'
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options = { SystemdCgroup = true }
END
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
systemctl enable --now containerd

# A pod's sandbox needs an image that only waits.
mkdir pause
tar -cf pause/layer.tar -C /bin busybox
cat >pause/config.json <<END
{"architecture": "amd64", "os": "linux", "config": {"Entrypoint": ["/busybox", "sleep", "1d"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum pause/layer.tar | cut -c -64)"]}}
END
echo '[{"Config": "config.json", "RepoTags": ["localhost/pause:1"], "Layers": ["layer.tar"]}]' \
  >pause/manifest.json
tar -c -C pause config.json layer.tar manifest.json | ctr -n k8s.io images import -
ctr -n k8s.io images import "$IMAGE"
systemctl enable --now kubelet
