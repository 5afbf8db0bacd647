# Runs in the guest. Each line from the host is a script in base64; the answer is its output, and a
# line with its exit code.
port=/dev/virtio-ports/agent
until [ -e $port ]; do sleep 0.5; done
exec 3<>$port
echo '@exit 0' >&3
while read -r script <&3; do
  bash -e -c "$(base64 -d <<<"$script")" </dev/null 2>&1 3>&- | cat >&3
  printf '\n@exit %d\n' "${PIPESTATUS[0]}" >&3
done
