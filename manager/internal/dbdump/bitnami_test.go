//go:build data

package dbdump_test

import (
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// bitnami returns the server with the entrypoint and the given variables of Bitnami's image.
func (s server) bitnami(env ...string) server {
	s.entrypoint, s.env = "bitnami", append(env, "BITNAMI_APP_NAME=test", "TMPDIR=/run/db")
	return s
}

func bitnamiPostgres(env ...string) server {
	s := postgres("", false).bitnami(append(env,
		"POSTGRESQL_USERNAME=app", "POSTGRESQL_PASSWORD_FILE=/mnt/password", "POSTGRESQL_DATABASE=shop", "POSTGRESQL_DATA_DIR=/mnt/data")...)
	s.command = append(s.command, "-D", "/mnt/data")
	s.client = `PGPASSWORD=$PASSWORD psql -qAt -v ON_ERROR_STOP=1 -h 127.0.0.1 -p 5544 -U app shop`
	s.init = "CREATE TABLE item (id serial, note text); INSERT INTO item (note) VALUES ('from init'); CREATE DATABASE obsolete;"
	s.seed = `DROP DATABASE obsolete; INSERT INTO item (note) VALUES ('a'), ('b'); CREATE EXTENSION pg_trgm; CREATE DATABASE "second one";`
	s.state = "SELECT * FROM item; SELECT datname, datdba::regrole FROM pg_database ORDER BY 1;"
	return s
}

func bitnamiMariaDB() server {
	s := mysql(swarm.MariaDB, "", "mariadbd").bitnami("MARIADB_ROOT_USER=admin", "MARIADB_ROOT_PASSWORD_FILE=/mnt/password", "MARIADB_DATABASE=shop")
	s.client = `MYSQL_PWD=$PASSWORD mysql -N --protocol=socket -h localhost -S /run/db/socket -u admin shop`
	s.seed = "DROP USER obsolete; CREATE USER ann; INSERT INTO item (note) VALUES ('a'), ('b');"
	s.state = "SELECT * FROM item; SELECT User, Host FROM mysql.user ORDER BY 1, 2;"
	return s
}

func bitnamiMongoDB() server {
	s := mongodb("mongodb5", false, "--auth").bitnami("MONGODB_ROOT_PASSWORD_FILE=/mnt/password", "MONGODB_DATABASE=shop")
	s.client = strings.Replace(s.client, "MONGO_INITDB_ROOT_USERNAME", "MONGODB_ROOT_PASSWORD_FILE", 1)
	return s
}
