#!/bin/sh
# Makes root.img, vmlinuz and initrd of a Debian 12 in the directory $1, from Debian's packages.
# It mounts nothing, and mmdebstrap starts none of the services that it installs.
set -eu
cd "$1"
PATH=$PATH:/usr/sbin:/sbin
packages=linux-image-cloud-amd64,systemd-sysv,udev,dbus,procps,iproute2,curl,jq
packages=$packages,cryptsetup,e2fsprogs,xfsprogs,etcd-server,etcd-client,age
packages=$packages,containerd,runc,iptables,busybox-static
# What docs/installing.md asks of a machine for the archive, beyond a minimal Debian.
packages=$packages,libatomic1
mode=fakechroot
if [ "$(id -u)" = 0 ]; then mode=root; fi

INITRD=No mmdebstrap --mode=$mode --skip=chroot/mount --variant=apt --include=$packages \
  --dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt=force-unsafe-io \
  --customize-hook='systemctl --root="$1" disable etcd containerd apt-daily.timer \
    apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer e2scrub_reap fstrim.timer' \
  bookworm root.tar </dev/null

mkdir root
fakeroot sh -eu <<'END'
tar -xf root.tar --numeric-owner -C root
cp root/boot/vmlinuz-* vmlinuz

# Debian's own initrd runs udev, which is slow in emulation. This one only loads the disk's driver.
mkdir -p early/dev early/root
cp root/bin/busybox early
for module in virtio_ring virtio virtio_pci_legacy_dev virtio_pci_modern_dev virtio_pci virtio_blk; do
  cp "$(find root/lib/modules -name $module.ko)" early
  echo "insmod /$module.ko"
done >early/modules
cat >early/init <<'INIT'
#!/busybox sh
while read -r command; do /busybox $command; done </modules
/busybox mount -t devtmpfs dev /dev
/busybox mount -t ext4 /dev/vda /root
exec /busybox switch_root /root /sbin/init
INIT
chmod +x early/init
(cd early && find . | ./busybox cpio -o -H newc) >initrd

echo guest >root/etc/hostname
echo '127.0.0.1 localhost guest' >root/etc/hosts
: >root/etc/resolv.conf
echo 0123456789abcdef0123456789abcdef >root/etc/machine-id
echo virtio_console >>root/etc/modules
# The host's way in. The agent comes from the host at each start, so it can change without this image.
cat >root/etc/systemd/system/agent.service <<'UNIT'
[Service]
ExecStartPre=modprobe qemu_fw_cfg
ExecStart=sh -c 'cp /sys/firmware/qemu_fw_cfg/by_name/opt/agent/raw /run/agent.sh && exec bash /run/agent.sh'
Environment=HOME=/root
WorkingDirectory=/root
[Install]
WantedBy=multi-user.target
UNIT
systemctl --root=root enable agent
mke2fs -q -t ext4 -E lazy_itable_init=0 -d root root.img 8G
END
rm -rf early root root.tar
