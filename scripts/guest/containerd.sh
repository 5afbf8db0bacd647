# Runs in the guest: starts containerd, also at each later boot, and defines `import_image`.
[ -e /dev/virtio-ports/agent ] || exit 1
cat >/etc/containerd/config.toml <<'END'
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options = { SystemdCgroup = true }
END
systemctl enable --now containerd

# import_image NAME COMMAND FILE...: makes an image that has only these files, at the same paths.
import_image() {
  local name=$1 command=$2 directory
  shift 2
  directory=$(mktemp -d)
  tar -chf "$directory/layer.tar" -C / "${@#/}"
  cat >"$directory/config.json" <<END
{"architecture": "amd64", "os": "linux", "config": {"Cmd": $command, "Env": ["PATH=/bin:/root"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <"$directory/layer.tar" | cut -c -64)"]}}
END
  echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$name\"], \"Layers\": [\"layer.tar\"]}]" \
    >"$directory/manifest.json"
  tar -c -C "$directory" config.json layer.tar manifest.json | ctr -n k8s.io images import -
  rm -r "$directory"
}

# A pod's sandbox needs an image that only waits.
import_image localhost/pause:1 '["busybox", "sleep", "1d"]' /bin/busybox
