#!/bin/bash
set -eu
# The first member creates the cluster if it has no data. If it ever lost its volume, it would
# create a second cluster, which the test would notice.
if [ "$HOSTNAME" = galera-1 ] && [ ! -d /var/lib/mysql/data/mysql ]; then
	mariadb-install-db --auth-root-authentication-method=normal --skip-test-db --skip-name-resolve
	set -- --wsrep-new-cluster
fi
mkdir -p /var/lib/mysql/data
exec mariadbd --wsrep-node-address="$HOSTNAME" "$@"
