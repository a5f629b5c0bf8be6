#!/bin/sh
set -eu
rm -f /tmp/caught-up # see health.sh

# Members connect to each other by address, because db.N resolves only once replica N is healthy.
address=$(getent ahostsv4 "$(uname -n)" | sed -n '1s/ .*//p')
export PATRONI_POSTGRESQL_CONNECT_ADDRESS="$address:5432" PATRONI_RESTAPI_CONNECT_ADDRESS="$address:8008"

PATRONI_SUPERUSER_PASSWORD=$(cat /run/secrets/superuser_password)
PATRONI_REPLICATION_PASSWORD=$(cat /run/secrets/replication_password)
export PATRONI_SUPERUSER_PASSWORD PATRONI_REPLICATION_PASSWORD
exec patroni /etc/patroni/patroni.yaml
