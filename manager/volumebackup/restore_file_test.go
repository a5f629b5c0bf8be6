package volumebackup

import (
	"archive/tar"
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

func archiveOf(directories ...string) string {
	var out bytes.Buffer
	compressed, _ := zstd.NewWriter(&out)
	entries := tar.NewWriter(compressed)
	for _, name := range directories {
		entries.WriteHeader(&tar.Header{Name: name, Typeflag: tar.TypeDir})
	}
	entries.Close()
	compressed.Close()
	return out.String()
}

func postgresDumps() swarm.BackupPolicy {
	return swarm.BackupPolicy{Volume: "data", Type: swarm.Postgres}
}

func TestRestoreLoadsAnUploadedDumpAndKeepsNoTraceOfIt(t *testing.T) {
	for _, dump := range []string{"uploaded rows", strings.Repeat("row\n", uploadHeadSize), archiveOf("./", "./tables/")} {
		inRestorable(t, dumps(), func(c restorable) {
			c.beginRestore(control.RestoreRequest{File: strings.NewReader(dump)})
			c.advance(time.Minute)
			c.wantPhase(swarm.RestoreDone, "")
			c.want("the volume has the dump", c.get("n1") == dump, true)
			c.want("identity", c.record("n1").Stamp.UID, liveStamp.UID)
			c.want("removals", c.targetsOf(string(swarm.RemoveBackup)), "n1")
			c.wantBackups("1")
		})
	}
}

func TestIncompleteUploadStopsNothing(t *testing.T) {
	dump := "-- gitswarm postgres dump\n" + strings.Repeat("row\n", uploadHeadSize)
	for problem, file := range map[string]io.Reader{
		"truncated":   strings.NewReader(dump),
		"interrupted": io.MultiReader(strings.NewReader(dump), iotest.ErrReader(io.ErrUnexpectedEOF)),
	} {
		inRestorable(t, postgresDumps(), func(c restorable) {
			c.beginRestore(control.RestoreRequest{File: file})
			c.advance(time.Minute)
			c.wantUnchanged(problem)
			c.want("replicas ever started", c.tasks, 1)
		})
	}
}

func TestUploadEndsWhenItsRestoreFails(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		c.fail("pull", errInjected)
		c.beginRestore(control.RestoreRequest{File: strings.NewReader("rows")})
		c.advance(time.Minute)
		c.wantUnchanged("injected")
	})
}

func TestFileOfTheWrongKindIsRefused(t *testing.T) {
	for _, tt := range []struct {
		policy     swarm.BackupPolicy
		file, want string
	}{
		{dumps(), "", "is empty"},
		{dumps(), "age-encryption.org/v1\n", "encrypted with age"},
		{dumps(), archiveOf("./", "_data/"), "is an archive of files, but shop/db needs the output"},
		{archives(), "-- gitswarm postgres dump\n", "is a postgres dump, but shop/db needs an archive"},
		{archives(), archiveOf("./", "./photos/"), "not a backup"},
		{postgresDumps(), "-- gitswarm mysql dump\n", "is a mysql dump, but shop/db needs a postgres dump"},
	} {
		inRestorable(t, tt.policy, func(c restorable) {
			_, err := c.BeginRestore(c.Context(), control.RestoreRequest{Volume: "shop/data", File: strings.NewReader(tt.file)}, "ana")
			c.wantError(err, tt.want)
			c.want("restores", len(c.Restores()), 0)
		})
	}
}
