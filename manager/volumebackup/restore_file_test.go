package volumebackup

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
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

func psqlDumps() swarm.BackupPolicy {
	return swarm.BackupPolicy{Volume: "data", Command: []string{"pg_dump"}, Restore: []string{"psql", "-U", "shop"}}
}

const (
	builtInDump = "-- gitswarm postgres dump\nrow\n\\echo 'gitswarm: end of dump'\n"
	pgDump      = "--\n-- PostgreSQL database dump\n--\nrow\n--\n-- PostgreSQL database dump complete\n--\n"
)

func gzipped(text string) string {
	var out bytes.Buffer
	compressed := gzip.NewWriter(&out)
	io.WriteString(compressed, text)
	compressed.Close()
	return out.String()
}

func TestUploadIsDecodedOnlyForCommandsThatReadPlainDumps(t *testing.T) {
	encoder, _ := zstd.NewWriter(nil)
	for _, tt := range []struct {
		policy     swarm.BackupPolicy
		file, want string
	}{
		{postgresDumps(), gzipped(builtInDump), builtInDump},
		{postgresDumps(), string(encoder.EncodeAll([]byte(builtInDump), nil)), builtInDump},
		{postgresDumps(), byteOrderMark + builtInDump, builtInDump},
		{psqlDumps(), gzipped(byteOrderMark + pgDump), pgDump},
		{dumps(), gzipped(pgDump), gzipped(pgDump)},
	} {
		inRestorable(t, tt.policy, func(c restorable) {
			c.beginRestore(control.RestoreRequest{File: strings.NewReader(tt.file)})
			c.advance(time.Minute)
			c.wantPhase(swarm.RestoreDone, "")
			c.want("data", c.get("n1"), tt.want)
		})
	}
}

func TestTruncatedDumpDoesNotReachACustomCommand(t *testing.T) {
	cut, compressed := pgDump[:len(pgDump)/2], gzipped(pgDump)
	for _, file := range []string{cut, gzipped(cut), compressed[:len(compressed)-4]} {
		inRestorable(t, psqlDumps(), func(c restorable) {
			c.beginRestore(control.RestoreRequest{File: strings.NewReader(file)})
			c.advance(time.Minute)
			c.wantUnchanged("truncated")
		})
	}
}

// emptyDatabase reports that the database shop has no tables.
type emptyDatabase struct{ *stagingNodes }

func (n emptyDatabase) Command(ctx context.Context, request swarm.ExecRequest, input io.Reader, output io.Writer) error {
	if request.Args[len(request.Args)-1] != "find_empty" {
		return n.stagingNodes.Command(ctx, request, input, output)
	}
	_, err := io.WriteString(output, "shop\n")
	return err
}

func TestUploadThatLeavesTheDatabaseEmptyFails(t *testing.T) {
	inRestorable(t, psqlDumps(), func(c restorable) {
		c.deploy("shop", psqlDumps(), func(s *swarm.Service) { s.Replicas, s.Image.Ports = 1, []string{"5432/tcp"} })
		c.useNodes(emptyDatabase{c.nodes})
		c.beginRestore(control.RestoreRequest{File: strings.NewReader(pgDump)})
		c.advance(time.Minute)
		c.wantUnchanged("database shop has no tables")
	})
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
		{archives(), archiveOf("./", "./photos/"), "`zstd -dc FILE | gitswarm exec -i shop/db -- tar -x"},
		{postgresDumps(), gzipped(pgDump), "is a dump from pg_dump, but shop/db needs a postgres dump from `gitswarm backup download`; to load it"},
		{postgresDumps(), "PGDMP\x01", "pg_restore"},
		{postgresDumps(), strings.ReplaceAll(builtInDump, "\n", "\r\n"), "CRLF"},
		{postgresDumps(), "\xff\xfe-\x00-\x00", "UTF-16"},
		{postgresDumps(), gzipMagic + "junk", "not valid gzip"},
		{psqlDumps(), "PGDMP\x01", "is an archive from pg_dump -Fc, but shop/db needs a postgres SQL script"},
		{psqlDumps(), archiveOf("./", "./photos/"), "is an ordinary tar archive"},
		{psqlDumps(), "-- MySQL dump 10.13\n", "is a dump from mysqldump"},
		{psqlDumps(), "<Error>AccessDenied</Error>", "unknown format that begins with \"<Error>"},
		{postgresDumps(), "-- gitswarm mysql dump\n", "is a mysql dump, but shop/db needs a postgres dump"},
	} {
		inRestorable(t, tt.policy, func(c restorable) {
			_, err := c.BeginRestore(c.Context(), control.RestoreRequest{Volume: "shop/data", File: strings.NewReader(tt.file)}, "ana")
			c.wantError(err, tt.want)
			c.want("restores", len(c.Restores()), 0)
		})
	}
}
