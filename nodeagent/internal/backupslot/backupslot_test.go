package backupslot

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyASlotThatPreventsTheStartIsRemoved(t *testing.T) {
	const minimal = "postgres -c wal_level=minimal -c max_wal_senders=0"
	for name, test := range map[string]struct {
		data, command, mounted string
		files                  map[string]string
		removed                bool
	}{
		"defaults":        {command: "postgres", files: map[string]string{"postgresql.conf": "#wal_level = minimal\n"}},
		"option":          {command: minimal, removed: true},
		"long option":     {data: "pgdata", command: "postgres --max-replication-slots=0", removed: true},
		"mounted file":    {data: "18/docker", mounted: "fsync = off\n wal_level 'MINIMAL' # fast\n", removed: true},
		"ALTER SYSTEM":    {files: map[string]string{"postgresql.auto.conf": "wal_level = 'minimal'\n"}, removed: true},
		"overridden":      {command: "postgres -c wal_level=replica", mounted: "wal_level = minimal"},
		"server may run":  {command: minimal, files: map[string]string{"postmaster.pid": "1"}},
		"some slots left": {command: "postgres -c max_replication_slots=10"},
	} {
		t.Run(name, func(t *testing.T) {
			mount := t.TempDir()
			ours, theirs := filepath.Join(mount, test.data, "pg_replslot/gitswarm_backup"), filepath.Join(mount, test.data, "pg_replslot/standby")
			for _, dir := range []string{ours, theirs} {
				if err := os.MkdirAll(dir, 0o700); err != nil {
					t.Fatal(err)
				}
			}
			for name, text := range test.files {
				if err := os.WriteFile(filepath.Join(mount, test.data, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			released, err := Release(mount, func() Settings { return Settings{strings.Fields(test.command), []string{test.mounted}} })
			if _, left := os.Stat(ours); err != nil || released != test.removed || (left != nil) != test.removed {
				t.Errorf("Release = %v, %v and the slot's lookup gives %v; want removed = %v", released, err, left, test.removed)
			}
			if _, err := os.Stat(theirs); err != nil {
				t.Error(err)
			}
		})
	}
}
