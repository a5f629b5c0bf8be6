#!/bin/bash
# Starts a database server with the variables and accounts of Bitnami's images. As there, the
# temporary server listens on the loopback address. The volume is /mnt/data.
set -e
umask 022
cd /mnt/data

postgres_init() {
	initdb --no-sync --username postgres --auth trust .
	pg_ctl -D . -w start -o "-p 5544 -k /run/db"
	psql -v ON_ERROR_STOP=1 -v password="$(<"$POSTGRESQL_PASSWORD_FILE")" -h /run/db -p 5544 -U postgres <<-SQL
		SELECT pg_sleep(2);
		${POSTGRESQL_POSTGRES_PASSWORD_FILE:+ALTER ROLE postgres PASSWORD :'password';}
		CREATE ROLE $POSTGRESQL_USERNAME LOGIN CREATEDB PASSWORD :'password';
		CREATE DATABASE $POSTGRESQL_DATABASE OWNER $POSTGRESQL_USERNAME;
		\\connect $POSTGRESQL_DATABASE $POSTGRESQL_USERNAME
		$INIT
	SQL
	pg_ctl -D . -w stop
	sed -i s/trust/md5/ pg_hba.conf
}

mariadb_init() {
	mariadb-install-db --datadir=/mnt/data --auth-root-authentication-method=normal --skip-test-db --skip-name-resolve
	"$@" --bind-address=127.0.0.1 &
	sql() { mysql --protocol=socket --host=localhost --socket=/run/db/socket --user=root "$@"; }
	until sql -e 'DO 1' 2>/dev/null; do sleep 0.2; done
	password=$(sed "s/[\\\\']/\\\\&/g" "$MARIADB_ROOT_PASSWORD_FILE")
	sql <<-SQL
		DO SLEEP(2);
		CREATE USER $MARIADB_ROOT_USER IDENTIFIED BY '$password';
		GRANT ALL ON *.* TO $MARIADB_ROOT_USER WITH GRANT OPTION;
		CREATE DATABASE $MARIADB_DATABASE;
		USE $MARIADB_DATABASE;
		$INIT
		DELETE FROM mysql.global_priv WHERE User = 'root';
	SQL
	kill $!
	wait $!
}

mongodb_init() {
	mongod --dbpath . --port 27099 --nounixsocket --fork --logpath /run/db/log
	mongo --quiet --port 27099 "$MONGODB_DATABASE" --eval "sleep(2000); $INIT;
		db.getSiblingDB('admin').createUser({user: 'root', roles: ['root'], pwd: '$(sed "s/[\\\\']/\\\\&/g" "$MONGODB_ROOT_PASSWORD_FILE")'})"
	mongod --dbpath . --shutdown
}

if [ "$1" = postgres ] && [ "$(id -u)" = 0 ]; then
	chmod 700 .
	exec unshare --map-user=nobody --map-group=nogroup "$0" "$@"
fi
if [ -z "$(ls)" ]; then
	case $1 in
	postgres) postgres_init ;;
	mariadbd) mariadb_init "$@" ;;
	mongod) mongodb_init ;;
	esac
fi
[ "$1" != valkey-server ] || set -- "$@" --requirepass "$(<"$VALKEY_PASSWORD_FILE")"
exec "$@"
