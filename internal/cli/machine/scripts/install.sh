#!/bin/sh
# install.sh EXTENSION SHA256: installs the package on standard input. It restarts no daemon, and does
# not downgrade.
set -e
d=$(mktemp -d)
trap 'rm -rf "$d"' EXIT
chmod 755 "$d"
f=$d/gitswarm$1
cat >"$f"
echo "$2  $f" | sha256sum -c --status || { echo "checksum mismatch: the upload is incomplete" >&2; exit 1; }

# A new server often holds the locks for its own updates. The other options keep configuration files.
apt_install() {
	apt-get -qq -y -o DPkg::Lock::Timeout=300 -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold install "$f"
}

install_deb() {
	export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
	new=$(dpkg-deb --field "$f" Version) || return
	if [ -e /usr/bin/gitswarm ] && old=$(dpkg-query -W -f '${Version}' gitswarm) && dpkg --compare-versions "$new" lt "$old"; then
		echo "cannot downgrade from $old to $new"
		return 1
	fi
	apt_install && return
	dpkg --force-confdef --force-confold --configure -a # after an interruption
	for _ in 1 2 3 4 5 6; do                            # update does not wait for its lock
		apt-get -qq update && break
		sleep 5
	done
	apt_install
}

install_rpm() {
	rpm --upgrade --test --replacepkgs --nodeps "$f" || return # dnf would downgrade
	if command -v dnf >/dev/null; then
		dnf -q -y install "$f"
	elif command -v zypper >/dev/null; then
		zypper -q -n install --allow-unsigned-rpm "$f"
	else
		yum -q -y install "$f"
	fi
}

data_level() { "$1" version -o json 2>/dev/null | sed -n 's/.*"level": *\([0-9]*\).*/\1/p' | head -n 1; }

install_gz() {
	tar -C "$d" -xzf "$f" || return
	old=$(data_level gitswarm) new=$(data_level "$d/bin/gitswarm")
	if [ -n "$new" ] && [ "$new" -lt "${old:-0}" ]; then
		echo "cannot downgrade from data level $old to $new"
		return 1
	fi
	getent group gitswarm >/dev/null || groupadd --system gitswarm
	tar -C /usr/local -xzf "$f" && systemctl daemon-reload
}

# With its output in a file, the package manager also survives a lost connection.
"install_${1##*.}" >"$d/log" 2>&1 || { tail -n 20 "$d/log" >&2; exit 1; }
