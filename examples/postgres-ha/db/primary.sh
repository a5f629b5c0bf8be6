#!/bin/sh
# Runs a PostgreSQL client as the superuser against the primary, from any replica.
set -eu
PGPASSWORD=$(cat /run/secrets/superuser_password)
export PGPASSWORD PGUSER=postgres PGHOST=db.1,db.2,db.3 PGTARGETSESSIONATTRS=read-write PGCONNECT_TIMEOUT=5
exec "$@"
