#!/bin/bash
# Starts a database server in the same steps as the official images: on an empty volume it
# initializes the files, starts a temporary server, creates the accounts from the environment, runs
# the statements in INIT, and stops that server again. The volume is /mnt/data.
set -e
umask 022
cd /mnt/data

postgres_init() {
	read -ra options <<<"${POSTGRES_INITDB_ARGS-}"
	initdb --no-sync --username "$POSTGRES_USER" --pwfile "$POSTGRES_PASSWORD_FILE" --auth scram-sha-256 "${options[@]}"
	pg_ctl -w start -o "-c listen_addresses='' -p 5432 -k /run/db"
	PGPASSWORD=$(<"$POSTGRES_PASSWORD_FILE") psql -v ON_ERROR_STOP=1 -h /run/db -p 5432 -U "$POSTGRES_USER" postgres <<-SQL
		CREATE DATABASE $POSTGRES_DB;
		\\connect $POSTGRES_DB
		SELECT pg_sleep(2);
		$INIT
	SQL
	pg_ctl -w stop
}

mysql_init() {
	if [ "$1" = mariadbd ]; then
		mariadb-install-db --datadir=/mnt/data --auth-root-authentication-method=normal --skip-test-db --skip-name-resolve
	else
		"$@" --initialize-insecure
	fi
	"$@" --skip-networking &
	sql() { mysql --protocol=socket --host=localhost --socket=/run/db/socket --user=root "$@"; }
	until sql -e 'DO 1' 2>/dev/null; do sleep 0.2; done
	root=$(sed "s/[\\\\']/\\\\&/g" "$MYSQL_ROOT_PASSWORD_FILE")
	sql <<-SQL
		DO SLEEP(2);
		DROP USER IF EXISTS root@'127.0.0.1', root@'::1';
		ALTER USER root@localhost IDENTIFIED BY '$root${MYSQL_RANDOM_ROOT_PASSWORD:+$RANDOM}';
		CREATE DATABASE $MYSQL_DATABASE;
		CREATE USER $MYSQL_USER IDENTIFIED BY '$root';
		GRANT ALL ON $MYSQL_DATABASE.* TO $MYSQL_USER;
		/*M! CREATE USER healthcheck@localhost IDENTIFIED BY '$root' */;
		USE $MYSQL_DATABASE;
		$INIT
	SQL
	kill $!
	wait $!
}

mongodb_init() {
	mongod --dbpath . --nounixsocket --fork --logpath /run/db/log --pidfilepath /run/db/docker-entrypoint-temp-mongod.pid
	local shell code=$INIT
	shell=$(command -v mongosh || command -v mongo)
	if [ -n "$MONGO_INITDB_ROOT_USERNAME" ]; then
		code+="; db.getSiblingDB('admin').createUser({user: '$MONGO_INITDB_ROOT_USERNAME', roles: ['root'],
			pwd: '$(sed "s/[\\\\']/\\\\&/g" "$MONGO_INITDB_ROOT_PASSWORD_FILE")'})"
	fi
	"$shell" --quiet "$MONGO_INITDB_DATABASE" --eval "sleep(2000); $code"
	mongod --dbpath . --shutdown
}

if [ "$1" = postgres ] && [ "$(id -u)" = 0 ]; then
	chmod 700 .
	# PostgreSQL refuses to run as root, but may be installed where only root can read.
	exec unshare --map-user=nobody --map-group=nogroup "$0" "$@"
fi
if [ -z "$(ls)" ]; then
	case $1 in
	postgres) postgres_init ;;
	mysqld | mariadbd) mysql_init "$@" ;;
	mongod) mongodb_init ;;
	esac
fi
exec "$@"
