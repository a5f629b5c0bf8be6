package straydata_test

import (
	"io/fs"
	"testing"
	"testing/fstest"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/internal/straydata"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestDataOutsideTheVolumesIsFoundAndCodeIsNot(t *testing.T) {
	started := time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	tree := func(modified time.Time, names ...string) fs.FS {
		files := fstest.MapFS{}
		for _, name := range names {
			files[name] = &fstest.MapFile{ModTime: modified}
		}
		return files
	}
	at := func(target string, names ...string) map[string]fs.FS {
		return map[string]fs.FS{target: tree(started, names...)}
	}
	const pg = "/var/lib/postgresql"
	for claim, test := range map[string]struct {
		straydata.Container
		want swarm.StrayData
	}{
		"PostgreSQL 18 with the old mount": {
			straydata.Container{Anonymous: at(pg, "18/docker/PG_VERSION"), Named: at(pg + "/data")},
			swarm.StrayData{Path: pg, Database: true, Only: true},
		},
		"any file in PGDATA, next to a volume with files": {
			straydata.Container{Anonymous: at(pg, "18/docker/rows"), Named: at(pg+"/data", "old"), PGData: pg + "/18/docker"},
			swarm.StrayData{Path: pg, Database: true},
		},
		"unknown files next to an empty volume": {
			straydata.Container{Anonymous: at("/srv/db", "v2/rows"), Named: at("/srv/db/v1")},
			swarm.StrayData{Path: "/srv/db", Only: true},
		},
		"unknown files next to a volume in use": {
			straydata.Container{Anonymous: at("/srv/db", "rows"), Named: at("/exports", "a.csv")},
			swarm.StrayData{Path: "/srv/db"},
		},
		"a database in the layer": {
			straydata.Container{Root: tree(started.Add(time.Second), "var/lib/mysql/ibdata1"), Named: at("/var/lib/mariadb")},
			swarm.StrayData{Path: "/var/lib/mysql", Layer: true, Database: true, Only: true},
		},
		"a database that came with the image":  {Container: straydata.Container{Root: tree(started.Add(-time.Hour), "var/lib/mysql/ibdata1"), Named: at("/db")}},
		"a database on a volume":               {Container: straydata.Container{Root: tree(started, "var/lib/postgresql/data/PG_VERSION"), Named: at(pg+"/data", "PG_VERSION")}},
		"WordPress before its first upload":    {Container: straydata.Container{Anonymous: at("/var/www/html", "readme"), Named: at("/var/www/html/wp-content")}},
		"code at another path":                 {Container: straydata.Container{Anonymous: at("/app", "README", "lib/index.php"), Named: at("/app/uploads")}},
		"the rest of a VOLUME with data below": {Container: straydata.Container{Anonymous: at("/app", "server"), Named: at("/app/data", "rows")}},
		"a process ID":                         {Container: straydata.Container{Anonymous: at("/state", "app.pid"), Named: at("/data")}},
	} {
		c := test.Container
		c.Started = started
		for _, volumes := range []map[string]fs.FS{c.Anonymous, c.Named} {
			for target := range volumes {
				c.Mounts = append(c.Mounts, target)
			}
		}
		if got := straydata.Find(c); got != test.want {
			t.Errorf("%s: got %+v, want %+v", claim, got, test.want)
		}
	}
}
