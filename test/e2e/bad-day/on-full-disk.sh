# Runs a command while a directory is on a file system that is almost full. Needs a mount namespace
# of its own. Afterwards the directory has what the command left.
#
#     sh on-full-disk.sh DIRECTORY bytes|files FREE COMMAND...
set -eu
directory=$1 kind=$2 free=$3
shift 3
disk=$directory.disk
mkdir "$disk"
mount -t tmpfs tmpfs "$disk"
cp -a "$directory" "$disk/copy"
# A size of 0 would mean no limit.
echo >"$disk/filler"
case $kind in
  bytes) limit=size=$(($(df -B1 --output=used "$disk" | tail -n 1) + free / 4096 * 4096)) ;;
  files) limit=nr_inodes=$(($(df --output=iused "$disk" | tail -n 1) + free)) ;;
esac
mount -o "remount,$limit" "$disk"
mount --bind "$disk/copy" "$directory"
code=0
"$@" || code=$?
umount "$directory"
rm -r "$directory"
cp -a "$disk/copy" "$directory"
exit "$code"
