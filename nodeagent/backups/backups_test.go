package backups_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/nodeagent/backups"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	volume = swarm.VolumeID("shop/db-data")
	id     = "20261221-031500"
)

func write(files backups.Files, text string) error {
	_, err := files.Write(volume, id, strings.NewReader(text), func() swarm.Digest { return codec.DigestBytes([]byte(text)) })
	return err
}

func TestBackupIsPlainPrivateFile(t *testing.T) {
	files := backups.Files{Dir: filepath.Join(t.TempDir(), "backups")}
	if err := write(files, "rows"); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(files.Dir, string(volume), id)
	text, err := os.ReadFile(path)
	if err != nil || string(text) != "rows" {
		t.Errorf("file content = %q, %v", text, err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("file mode = %v, %v; want 0600", info.Mode(), err)
	}
	var read bytes.Buffer
	if digest, err := files.Read(volume, id, &read); err != nil || read.String() != "rows" || digest != codec.DigestBytes([]byte("rows")) {
		t.Errorf("Read = %q, %s, %v", &read, digest, err)
	}

	for range 2 { // removing a missing backup is not an error
		if err := files.Remove(volume, id); err != nil {
			t.Error(err)
		}
	}
	if left, err := os.ReadDir(files.Dir); err != nil || len(left) != 0 {
		t.Errorf("leftover entries: %v, %v", left, err)
	}
}

func TestWriteIsAtomic(t *testing.T) {
	files := backups.Files{Dir: t.TempDir()}
	cut := iotest.TimeoutReader(iotest.OneByteReader(strings.NewReader("rows"))) // fails on the second read
	if _, err := files.Write(volume, id, cut, func() swarm.Digest { return "" }); err == nil {
		t.Error("Write accepted a truncated stream")
	}
	if _, err := files.Write(volume, id, strings.NewReader("rows"), func() swarm.Digest { return "sha256:other" }); err == nil {
		t.Error("Write accepted a digest mismatch")
	}
	if left, err := os.ReadDir(filepath.Join(files.Dir, string(volume))); err != nil || len(left) != 0 {
		t.Errorf("leftover entries: %v, %v", left, err)
	}
}

func TestPathTraversalIsRejected(t *testing.T) {
	files := backups.Files{Dir: filepath.Join(t.TempDir(), "backups")}
	for _, bad := range []struct {
		volume swarm.VolumeID
		id     string
	}{{"shop", id}, {"../shop", id}, {"shop/..", id}, {"shop/a/b", id}, {volume, "../x"}, {volume, ""}, {volume, "."}} {
		if _, err := files.Write(bad.volume, bad.id, strings.NewReader(""), func() swarm.Digest { return "" }); err == nil {
			t.Errorf("Write accepted %v", bad)
		}
		if err := files.Remove(bad.volume, bad.id); err == nil {
			t.Errorf("Remove accepted %v", bad)
		}
	}
}
