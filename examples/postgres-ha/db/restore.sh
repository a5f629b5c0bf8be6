#!/bin/sh
# Loads a backup from standard input into a new database on the primary, and then swaps it with the
# application's. The standbys follow by replication. A failed restore leaves the data unchanged.
set -eu
primary() { sh /etc/patroni/primary.sh "$@"; }

primary psql -Xq -v ON_ERROR_STOP=1 -c 'DROP DATABASE IF EXISTS app_restored' -c 'CREATE DATABASE app_restored OWNER app' </dev/null
primary pg_restore --single-transaction --dbname app_restored
previous=app_before_$(date -u +%Y%m%d_%H%M%S)
trap 'primary psql -Xqc "ALTER DATABASE app ALLOW_CONNECTIONS true"' EXIT
primary psql -Xq -v ON_ERROR_STOP=1 -o /dev/null <<SQL
ALTER DATABASE app ALLOW_CONNECTIONS false;
SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = 'app';
BEGIN;
ALTER DATABASE app RENAME TO $previous;
ALTER DATABASE app_restored RENAME TO app;
ALTER DATABASE $previous ALLOW_CONNECTIONS true;
COMMIT;
SQL
echo "restored; the previous data is in the database $previous"
