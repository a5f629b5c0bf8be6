//go:build data

package dbdump_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
)

// preloading returns the server with libraries and further settings.
func (s server) preloading(libraries string, settings ...string) server {
	s.command = append(slices.Clone(s.command), "-c", "shared_preload_libraries="+libraries)
	for _, setting := range settings {
		s.command = append(s.command, "-c", setting)
	}
	return s
}

// slowDatabase is restored before postgres and shop, and takes long enough for a background worker
// to connect again.
const slowDatabase = `CREATE DATABASE earlier; \connect earlier
	CREATE MATERIALIZED VIEW slow AS SELECT 1 AS n FROM pg_sleep(3);
	\connect shop
`

func TestPostgresRestoresExtensions(t *testing.T) {
	debian := servers["postgres"]
	const job = "CREATE EXTENSION pg_cron; SELECT cron.schedule('nightly', '0 3 1 1 *', 'VACUUM');"
	for name, test := range map[string]struct {
		server
		seed, state string
	}{
		"pg_cron in postgres": {debian.preloading("pg_cron"), slowDatabase + "\\connect postgres\n" + job, "\\connect postgres\nSELECT jobname FROM cron.job;"},
		"pg_cron in shop":     {debian.preloading("pg_cron", "cron.database_name=shop"), slowDatabase + job, "SELECT jobname FROM cron.job;"},
		"pg_partman": {
			debian.preloading("pg_partman_bgw", "pg_partman_bgw.dbname=shop,postgres", "pg_partman_bgw.interval=1", "pg_partman_bgw.role=Shop Owner"),
			`CREATE SCHEMA partman; CREATE EXTENSION pg_partman SCHEMA partman; CREATE TABLE reading (n int NOT NULL) PARTITION BY RANGE (n);
				SELECT partman.create_parent('public.reading', 'n', 'native', '10'); INSERT INTO reading VALUES (1), (15);`,
			"SELECT tableoid::regclass, n FROM reading ORDER BY n; SELECT parent_table FROM partman.part_config;",
		},
		"PostGIS": {
			debian,
			`CREATE EXTENSION postgis; CREATE EXTENSION postgis_topology; INSERT INTO spatial_ref_sys (srid, auth_name) VALUES (990000, 'own');
				CREATE TABLE place AS SELECT 'SRID=4326;POINT(13 52)'::geometry AS at; CREATE INDEX ON place USING gist (ST_Transform(at, 3857));
				SELECT topology.CreateTopology('roads', 4326);`,
			"SELECT ST_AsText(at) FROM place; SELECT auth_name FROM spatial_ref_sys WHERE srid = 990000; SELECT name FROM topology.topology;",
		},
		"pgvector": {
			servers["postgres 18 busybox"],
			"CREATE EXTENSION vector; CREATE TABLE text AS SELECT '[1,2]'::vector(2) AS v; CREATE INDEX ON text USING hnsw (v vector_l2_ops);",
			"SELECT v FROM text ORDER BY v <-> '[0,0]';",
		},
		"pgaudit, pg_repack and contrib": {
			debian.preloading("pg_stat_statements,pgaudit,pg_prewarm", "pgaudit.log=ddl"),
			`CREATE EXTENSION pgaudit; CREATE EXTENSION pg_repack; CREATE EXTENSION pg_stat_statements; CREATE EXTENSION pg_trgm;
				CREATE EXTENSION hstore; CREATE EXTENSION pgcrypto; CREATE INDEX ON item USING gin (note gin_trgm_ops);`,
			"SELECT extname FROM pg_extension ORDER BY 1; SELECT count(*) > 0 FROM pg_stat_statements;",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := test.server
			s.seed += "\n\\connect shop\n" + test.seed
			source, dump := seeded(t, s)
			if warning := source.check(); warning != "" {
				t.Errorf("got warning %q", warning)
			}
			target := newContainer(t, s, newPassword)
			must(t, target.restore(dump))
			target.restart()
			_, err := target.query(s.ping)
			must(t, err)
			state := "SHOW default_transaction_read_only;\n" + test.state + "\n\\connect shop\n" + s.state
			if got, want := target.client(state), source.client(state); got != want {
				t.Errorf("restored server has\n%s\nwant\n%s", got, want)
			}
		})
	}
}

// A job of pg_cron is a session like the one that the dump opens here.
func TestPostgresJobsCannotWriteDuringARestore(t *testing.T) {
	t.Parallel()
	c, dump := seeded(t, servers["postgres"])
	const end, job = `\echo 'gitswarm`, `\! PGOPTIONS= psql -c 'DELETE FROM item' shop` + "\n"
	must(t, c.restore([]byte(strings.Replace(string(dump), end, job+end, 1))))
	if output, err := c.query(c.count); err != nil || output != "3" {
		t.Errorf("query returned %q and error %v, want 3", output, err)
	}
}

func (c *container) check() string {
	c.t.Helper()
	output, err := c.exec(nil, dbdump.Check(c.kind)...)
	must(c.t, err)
	return string(output)
}

func TestCheckWarnsOfWhatARestoreCannotReproduce(t *testing.T) {
	for want, test := range map[string]struct {
		server
		seed string
	}{
		"extension pglogical":                                {servers["postgres"].preloading("pglogical"), "CREATE EXTENSION pglogical;"},
		"shared_preload_libraries was set with ALTER SYSTEM": {servers["postgres"], "ALTER SYSTEM SET shared_preload_libraries = pg_cron;"},
		"set POSTGRESQL_POSTGRES_PASSWORD":                   {servers["bitnami postgres without superuser"], ""},
		"CONFIG command is disabled":                         {redis("", false, "redis-server", "--port", "6400", "--rename-command", "CONFIG", ""), ""},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			s := test.server
			s.seed = test.seed
			c, _ := seeded(t, s)
			c.restart()
			if got := c.check(); !strings.Contains(got, want) {
				t.Errorf("got warning %q", got)
			}
		})
	}
}
