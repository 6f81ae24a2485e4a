#!/bin/sh
# Usage: namespaces.sh STATE_DIR CGROUP
#
# Creates the namespaces of a node, which have no route out, and prints the ID of their first process. They last until
# stdin is closed, which also happens if the caller is killed. Every process and mount ends with that first process, and
# STATE_DIR and the cgroups are then removed.
set -eu
state_dir=$1 cgroup=$2

# Prints the node's directory in each hierarchy. They are below the caller's cgroups, so the caller's limits apply.
list_cgroups() {
    while IFS=: read -r _ controllers path; do
        hierarchy=${controllers#name=}
        parent=/sys/fs/cgroup/${hierarchy:-unified}$path
        if [ -d "$parent" ]; then echo "$parent/$cgroup"; fi
    done < /proc/self/cgroup
}

if [ $$ != 1 ]; then
    cgroups=$(list_cgroups)
    trap 'rm -rf "$state_dir"; find $cgroups -depth -type d -delete' EXIT
    # shellcheck disable=SC2086  # one directory per line
    mkdir "$state_dir" $cgroups
    unshare --net --mount --uts --ipc --cgroup --pid --fork --kill-child sh "$0" "$@"
    exit
fi

read -r outer_pid _ < /proc/self/stat
mount -t proc proc /proc

# Mounted again, each hierarchy starts at the caller's cgroup.
hierarchies=$(grep -E '^\S+ /sys/fs/cgroup/\S+ cgroup2? ' /proc/mounts)
echo "$hierarchies" | while read -r _ directory type options _; do
    umount "$directory"
    mount -t "$type" -o "$options" "$type" "$directory"
done

# Machine-wide settings are read-only. /proc/sys/net belongs to the network namespace.
mount --bind /proc/sys /proc/sys
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,ro /proc/sys
mount -o remount,bind,ro /sys
# The kubelet exits unless these sysctls have its values, so it sees ordinary files in their place.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1; do
    file=$(mktemp -p "$state_dir")
    echo "${setting#*=}" > "$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
done

mount -t tmpfs tmpfs /run
for directory in /var/lib /var/log; do
    mkdir -p "$state_dir$directory"
    mount --bind "$state_dir$directory" "$directory"
done

hostname node
ip link set lo up
ip link add cni0 type bridge
ip address add 10.244.0.1/24 dev cni0
ip link set cni0 up
ip route add 10.0.0.0/24 dev cni0  # Services; kube-proxy rewrites the destination only if it has a route

echo "$outer_pid"
# The shell reaps orphans while it waits, so do not `exec` this.
cat > /dev/null
exit
