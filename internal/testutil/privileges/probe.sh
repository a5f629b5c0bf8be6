#!/bin/sh
# probe LEVEL: exits with 0 if this process may do what LEVEL names. Otherwise it prints the reason
# and exits with 1. It tries the operations, because the user ID says little: root in a container or
# in a user namespace lacks most privileges. Each level includes the ones before it.
#
#   root        give files to other users, create device files and switch users
#   namespaces  create namespaces, mount file systems and change kernel settings
#   containers  create cgroups and mount an overlay file system
#
# It needs only coreutils and util-linux, so it can run before anything is installed or compiled.
set -u
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"

level=${1:-}
case $level in
root | namespaces | containers) ;;
*) echo "usage: probe root|namespaces|containers" >&2 && exit 2 ;;
esac

deny() {
	echo "$1"
	exit 1
}

# try ACTION COMMAND...: denies with the system's error message if the command fails.
try() {
	action=$1
	shift
	output=$("$@" 2>&1) && return
	cause=$(echo "$output" | sed -n '1{s/.*: //;s/\.$//;p;}' | tr '[:upper:]' '[:lower:]')
	deny "root cannot $action here ($cause)"
}

[ "$(uname -s)" = Linux ] || deny "this system is not Linux"
[ "$(id -u)" = 0 ] || deny "this user is not root"

dir=$(mktemp -d) || exit 2
trap 'rm -rf "$dir"' EXIT
touch "$dir/file"
try "give files to other users" chown 65534:65534 "$dir/file"
try "create device files" mknod "$dir/null" c 1 3
try "switch users" chroot --userspec=65534:65534 / true
[ "$level" != root ] || exit 0

try "create namespaces" unshare --mount --net --uts --ipc --pid --fork true
try "mount file systems" unshare --mount mount -n -t tmpfs probe "$dir"
try "change network settings" unshare --net sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
[ "$level" != namespaces ] || exit 0

cgroups=/sys/fs/cgroup
[ -e $cgroups/cgroup.controllers ] || cgroups=$cgroups/pids
try "create cgroups" mkdir "$cgroups/gitswarm-probe-${dir##*.}"
rmdir "$cgroups/gitswarm-probe-${dir##*.}"
# shellcheck disable=SC2016 # the inner shell expands $0
try "mount an overlay file system" unshare --mount sh -ec '
	mount -n -t tmpfs probe "$0"
	cd "$0"
	mkdir lower upper work merged
	mount -n -t overlay -o lowerdir=lower,upperdir=upper,workdir=work probe merged' "$dir"
