#!/bin/sh
# Removes an installation in /usr/local that shadows the package, and restarts the daemon from the
# package. Containers keep running. The binaries go last, so an interrupted run is repeated.
set -e
PATH=/usr/sbin:/usr/bin:/sbin:/bin
test -x /usr/bin/gitswarm
old=/usr/local/lib/systemd/system/gitswarm.service own=/etc/systemd/system/gitswarm.service
if [ -f $old ] && [ ! -e $own ] && grep -qE '^(Environment|ExecStart=.* daemon +[^ ])' $old; then
	mv $old $own # it holds the administrator's settings
fi
rm -f $old
for unit in "$own" "$own".d/*.conf; do
	[ ! -f "$unit" ] || sed -i 's,/usr/local/bin/gitswarm\( \|$\),/usr/bin/gitswarm\1,' "$unit"
done
systemctl daemon-reload
systemctl --quiet reenable gitswarm.service

key=$(gitswarm unlock-key --quiet 2>/dev/null) || true # only a manager with autolock has one
systemctl restart gitswarm.service
for _ in $(seq 120); do
	gitswarm machine show >/dev/null 2>&1 && break
	sleep 1
done
[ -z "$key" ] || echo "$key" | gitswarm unlock >/dev/null
gitswarm machine show >/dev/null

cd /usr/local
rm -rf share/gitswarm/schemas share/doc/gitswarm
rm -f share/man/man1/gitswarm*.1.gz share/bash-completion/completions/gitswarm \
	share/zsh/site-functions/_gitswarm share/fish/vendor_completions.d/gitswarm.fish
rmdir share/gitswarm 2>/dev/null || true
for name in gitswarm-shim gitswarm-client gitswarm-builder gitswarm; do
	rm -f bin/$name.previous bin/$name
done
