#!/bin/sh
# Usage: unshare --user --map-root-user --mount enter.sh QEMU ROOT COMMAND...
# Runs COMMAND as an ordinary user in the Arm64 system at ROOT. Since Linux 6.7, a user namespace has a binfmt_misc of
# its own, so the emulator is not registered on the machine.
set -eu
qemu=$1 root=$2
shift 2

mount --rbind /dev "$root/dev"
mount --rbind /proc "$root/proc"
binfmt_dir=$root/proc/sys/fs/binfmt_misc
if ! mount -t binfmt_misc binfmt_misc "$binfmt_dir"; then
    echo "Could not mount binfmt_misc in a user namespace. Use Linux 6.7 or newer." >&2
    exit 1
fi
# The ELF header of an AArch64 executable. F opens the emulator now, as it is outside ROOT, and P preserves argv[0].
magic='\x7fELF\x02\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\xb7\x00'
mask='\xff\xff\xff\xff\xff\xff\xff\x00\xff\xff\xff\xff\xff\xff\xff\xff\xfe\xff\xff\xff'
printf %s ":aarch64:M::$magic:$mask:$qemu:FP" >"$binfmt_dir/register"

exec unshare --map-user=1000 --map-group=1000 --root="$root" "$@"
