package dbserver

import (
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// A product is a database whose server needs its data directory to itself.
type product struct {
	name     string
	kind     swarm.DatabaseType
	images   []string // the last elements of its repositories
	port     string   // with a VOLUME for one of dirs, identifies an image of another name
	programs []string // that open the files: the server, and tools that need it stopped
	dirs     []string // where its images keep the files
	variable string   // that overrides dirs
	options  []string // likewise
}

var products = []product{
	{
		name: "PostgreSQL", kind: swarm.Postgres, port: "5432/tcp",
		images:   []string{"postgres", "postgresql", "postgis", "pgvector", "pgvecto-rs", "timescaledb", "timescaledb-ha", "pgautoupgrade"},
		programs: []string{"postgres", "postmaster", "pg_ctl", "pg_ctlcluster", "pg_resetwal", "pg_upgrade", "pg_rewind", "patroni"},
		dirs:     []string{"/var/lib/postgresql/data", "/bitnami/postgresql/data", "/home/postgres/pgdata/data"},
		variable: "PGDATA", options: []string{"-D", "--pgdata"},
	},
	{
		name: "MySQL", kind: swarm.MySQL, port: "3306/tcp",
		images:   []string{"mysql", "mysql-server", "mariadb", "mariadb-galera", "percona", "percona-server", "percona-xtradb-cluster"},
		programs: []string{"mysqld", "mysqld_safe", "mariadbd", "mariadbd-safe"},
		dirs:     []string{"/var/lib/mysql", "/bitnami/mysql/data", "/bitnami/mariadb/data", "/config/databases"},
		options:  []string{"--datadir"},
	},
	{
		name: "MongoDB", kind: swarm.MongoDB, port: "27017/tcp",
		images:   []string{"mongo", "mongodb", "mongodb-community-server", "percona-server-mongodb"},
		programs: []string{"mongod"}, dirs: []string{"/data/db", "/bitnami/mongodb/data/db"}, options: []string{"--dbpath"},
	},
	{
		name: "Redis", kind: swarm.Redis, port: "6379/tcp",
		images:   []string{"redis", "valkey", "keydb", "redis-stack", "redis-stack-server"},
		programs: []string{"redis-server", "valkey-server", "keydb-server", "redis-stack-server"},
		dirs:     []string{"/data", "/bitnami/redis/data", "/bitnami/valkey/data"}, options: []string{"--dir"},
	},
	{
		name: "etcd", images: []string{"etcd"}, programs: []string{"etcd"},
		dirs: []string{"/bitnami/etcd/data"}, variable: "ETCD_DATA_DIR", options: []string{"--data-dir"},
	},
	{
		name: "Elasticsearch", images: []string{"elasticsearch", "opensearch"}, programs: []string{"elasticsearch", "eswrapper", "opensearch"},
		dirs: []string{"/usr/share/elasticsearch/data", "/usr/share/opensearch/data", "/bitnami/elasticsearch/data"}, variable: "path.data",
	},
	{name: "ClickHouse", images: []string{"clickhouse", "clickhouse-server"}, programs: []string{"clickhouse-server"}, dirs: []string{"/var/lib/clickhouse"}},
	{name: "Cassandra", images: []string{"cassandra", "scylla"}, programs: []string{"cassandra", "scylla"}, dirs: []string{"/var/lib/cassandra", "/var/lib/scylla"}},
	{name: "CouchDB", images: []string{"couchdb"}, programs: []string{"couchdb"}, dirs: []string{"/opt/couchdb/data"}},
	{name: "InfluxDB", images: []string{"influxdb"}, programs: []string{"influxd"}, dirs: []string{"/var/lib/influxdb", "/var/lib/influxdb2"}},
	{name: "Neo4j", images: []string{"neo4j"}, programs: []string{"neo4j"}, dirs: []string{"/data"}},
	{name: "SQL Server", images: []string{"mssql/server"}, programs: []string{"sqlservr"}, dirs: []string{"/var/opt/mssql/data"}},
}

// toolNames are parts of the names of images that are often built on a database's image, and so have its metadata.
var toolNames = []string{"backup", "backrest", "barman", "dump", "restore", "wal-g", "walg", "exporter", "client", "migrat", "cron", "sentinel"}

func findProduct(matches func(*product) bool) *product {
	for i := range products {
		if matches(&products[i]) {
			return &products[i]
		}
	}
	return nil
}

// productOf returns the database in a service's image, or nil.
func productOf(service *swarm.Service) *product {
	name, facts := imageName(&service.Task), &service.Image
	if service.Build == nil { // a built image is named after its service
		repository := swarm.RepositoryOf(service.Task.Image)
		named := findProduct(func(p *product) bool {
			return slices.ContainsFunc(p.images, func(image string) bool {
				return name == image || strings.Contains(image, "/") && strings.HasSuffix(repository, image)
			})
		})
		if named != nil {
			return named
		}
	}
	if facts.Database == "" && len(facts.Volumes) == 0 || slices.ContainsFunc(toolNames, func(tool string) bool { return strings.Contains(name, tool) }) {
		return nil
	}
	return findProduct(func(p *product) bool { return p.isDeclaredBy(facts) })
}

// isDeclaredBy reports whether an image's metadata is that of the product's server. A version variable alone is
// not enough, because applications set one for the client that they include.
func (p *product) isDeclaredBy(facts *swarm.ImageFacts) bool {
	isFork := facts.Database == swarm.MariaDB && p.kind == swarm.MySQL
	versioned := p.kind != "" && (facts.Database == p.kind || isFork)
	listens := slices.Contains(facts.Ports, p.port)
	stores := slices.ContainsFunc(facts.Volumes, func(volume string) bool {
		return slices.ContainsFunc(p.dirs, func(dir string) bool { return strings.HasPrefix(dir+"/", path.Clean(volume)+"/") })
	})
	serves := listens || facts.DataDir != ""
	return listens && stores || versioned && serves
}

func imageName(spec *swarm.TaskSpec) string { return path.Base(swarm.RepositoryOf(spec.Image)) }
