#!/bin/sh
# finish_reboot.sh NODE VERB: installs a unit that restores this manager's availability after the next
# boot, unless another command has done that. The unit retries until there is a leader, and removes itself.
set -e
cat >/etc/systemd/system/gitswarm-reboot.service <<END
[Unit]
Description=Finish gitswarm node reboot
After=gitswarm.service
StartLimitIntervalSec=0

[Service]
Environment=GITSWARM_HOST=$GITSWARM_HOST
ExecStart=/bin/sh -ec 'gitswarm node inspect $1 >/run/gitswarm/rebooted; \
	if grep -qF gitswarm.reboot= /run/gitswarm/rebooted; then gitswarm node $2 $1; gitswarm node label $1 gitswarm.reboot-; fi; \
	systemctl disable --no-reload %n; rm /etc/systemd/system/%n /run/gitswarm/rebooted'
Restart=on-failure
RestartSec=3

[Install]
WantedBy=multi-user.target
END
systemctl --quiet enable gitswarm-reboot.service
