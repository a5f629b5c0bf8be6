#!/bin/sh
# Behaves like the entrypoint of the official PostgreSQL image. If PGDATA is new, it creates the database
# from POSTGRES_USER, POSTGRES_DB and POSTGRES_PASSWORD (or POSTGRES_PASSWORD_FILE), and loads
# /docker-entrypoint-initdb.d into a temporary server that has only a local socket. It does not notice
# that an earlier load was cut short.
set -e
case $1 in postgres | initdb) ;; *) exec "$@" ;; esac

if [ "$(id -u)" = 0 ]; then
	install -d -o postgres -g postgres -m 700 "$PGDATA"
	install -d -o postgres -g postgres /run/postgresql
	chown -R postgres:postgres "$PGDATA"
	exec setpriv --reuid=postgres --regid=postgres --clear-groups "$0" "$@"
fi

if [ "$1" = postgres ] && [ ! -s "$PGDATA/PG_VERSION" ]; then
	if [ "$PGDATA" = /var/lib/postgresql/18/docker ] && [ -e /var/lib/postgresql/data ]; then
		echo "Error: this version keeps its data in $PGDATA. Mount the volume at /var/lib/postgresql." >&2
		exit 1
	fi
	user=${POSTGRES_USER:-postgres}
	database=${POSTGRES_DB:-$user}
	secret=${POSTGRES_PASSWORD_FILE:-/tmp/password}
	[ -n "$POSTGRES_PASSWORD_FILE" ] || echo "${POSTGRES_PASSWORD:?is needed for a new database}" >"$secret"
	# Skip fsync: simulated crashes in the lab never lose written data.
	initdb --no-sync --username="$user" --pwfile="$secret" --auth-local=trust --auth-host=scram-sha-256
	echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"

	pg_ctl --wait start --options="-c listen_addresses='' -c fsync=off"
	sql() { psql --set ON_ERROR_STOP=1 --no-psqlrc --username="$user" "$@"; }
	[ "$database" = postgres ] || sql --dbname=postgres --command="CREATE DATABASE \"$database\""
	for script in /docker-entrypoint-initdb.d/*; do
		# shellcheck disable=SC1090
		case $script in
		*.sh) . "$script" ;;
		*.sql) sql --dbname="$database" --file="$script" ;;
		esac
	done
	pg_ctl --wait --mode=fast stop
fi
exec "$@"
