package straydata_test

import (
	"io/fs"
	"testing"
	"testing/fstest"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/internal/straydata"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestDatabaseInTheWritableLayerIsFound(t *testing.T) {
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
		"a database in the layer": {
			straydata.Container{Root: tree(started.Add(time.Second), "var/lib/mysql/ibdata1"), Named: at("/var/lib/mariadb")},
			swarm.StrayData{Path: "/var/lib/mysql", Layer: true, Database: true, Only: true},
		},
		"a database that came with the image": {Container: straydata.Container{Root: tree(started.Add(-time.Hour), "var/lib/mysql/ibdata1"), Named: at("/db")}},
		"a database on a volume":              {Container: straydata.Container{Root: tree(started, "var/lib/postgresql/data/PG_VERSION"), Named: at(pg+"/data", "PG_VERSION")}},
	} {
		c := test.Container
		c.Started = started
		for target := range c.Named {
			c.Mounts = append(c.Mounts, target)
		}
		if got := straydata.Find(c); got != test.want {
			t.Errorf("%s: got %+v, want %+v", claim, got, test.want)
		}
	}
}
