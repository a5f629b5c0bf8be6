#!/bin/sh
# Writes the installed deb package to standard output, or nothing if gitswarm does not run from one.
set -e
[ ! -e /usr/local/bin/gitswarm ] && dpkg-query --search /usr/bin/gitswarm >/dev/null 2>&1 || exit 0
umask 022
d=$(mktemp -d)
trap 'rm -rf "$d"' EXIT
mkdir -p "$d/root/DEBIAN"
dpkg-query --listfiles gitswarm | while read -r file; do
	[ -f "$file" ] || continue # minimal systems exclude documentation
	mkdir -p "$d/root${file%/*}"
	cp -p "$file" "$d/root$file"
done
cd "$d/root/DEBIAN"
dpkg-query --status gitswarm | awk '/^[^ ]/ { skip = /^(Status|Conffiles|Config-Version):/ } !skip' >control
dpkg-query --control-path gitswarm | while read -r file; do cp -p "$file" "${file##*.}"; done
rm -f md5sums # dpkg computes them again
dpkg-query -W -f '${Conffiles}\n' gitswarm | while read -r file _ obsolete; do
	if [ -n "$obsolete" ]; then rm -f "..$file"; elif [ -f "..$file" ]; then echo "$file"; fi
done >conffiles
dpkg-deb --root-owner-group -Zgzip -z1 --build "$d/root" "$d/gitswarm.deb" >/dev/null
cat "$d/gitswarm.deb"
