package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// absentScans is the number of consecutive scans that must miss a backup. A scan is not atomic, so
// one can miss a backup that is moving between nodes.
const absentScans = 2

const copyScanInterval = 2 * time.Second

// watchCopies scans the nodes' disks and the bucket. It verifies each copy of a backup, and that
// the newest good backup, or a newer one, always exists.
func (d *dataRun) watchCopies(ctx context.Context) {
	verified, absent := map[string]bool{}, 0
	for sleep.For(ctx, copyScanInterval) == nil {
		good := d.claims.goodBackups() // before the scan, so all of them were complete
		files := d.backupFiles()
		objects, err := d.bucket.backups(ctx)
		if err != nil {
			continue
		}
		if text := deletedBackup(good, slices.Collect(maps.Keys(files)), slices.Collect(maps.Keys(objects))); text == "" {
			absent = 0
		} else if absent++; absent == absentScans {
			d.failf(checkBackups, "%s", text)
		}
		for _, b := range good {
			if file := files[b.ID]; file != "" && !verified[file] {
				data, err := os.ReadFile(file)
				if verified[file] = err == nil; err == nil { // else it has just expired
					d.verifyFile("backup "+b.ID+" on a node", b, data)
				}
			}
			if key := objects[b.ID]; key != "" && !verified[key] {
				verified[key] = d.verifyObject(ctx, key, b)
			}
		}
	}
}

// backupFiles returns the paths of the complete backup files on all nodes by their IDs. Disks can
// be read while their nodes are off.
func (d *dataRun) backupFiles() map[string]string {
	files := map[string]string{}
	for _, n := range d.nodes {
		paths, _ := filepath.Glob(filepath.Join(n.Dir, "data", "backups", volume, "*")) // the pattern is valid
		for _, path := range paths {
			if filepath.Ext(path) == "" {
				files[filepath.Base(path)] = path
			}
		}
	}
	return files
}

// deletedBackup describes the loss of the last good backup, or of the last one in the bucket, or
// returns "". The good backups are ordered oldest first; IDs sort in the same way.
func deletedBackup(good []backupRecord, onNodes, inBucket []string) string {
	has := func(ids []string, b backupRecord) bool {
		return slices.ContainsFunc(ids, func(id string) bool { return id >= b.ID })
	}
	for i, b := range slices.Backward(good) {
		if i == len(good)-1 && !has(onNodes, b) && !has(inBucket, b) {
			return fmt.Sprintf("backup %s is gone, and there is no newer one", b.ID)
		}
		if b.uploaded() && !has(inBucket, b) {
			return fmt.Sprintf("backup %s is gone from the bucket, which has no newer one", b.ID)
		}
	}
	return ""
}

// verifyFile reads a backup from a node without gitswarm. The target's key opens it too.
func (d *dataRun) verifyFile(name string, b backupRecord, file []byte) {
	var data []byte
	contents, err := age.Decrypt(bytes.NewReader(file), d.bucket.key...)
	if err == nil {
		data, err = io.ReadAll(contents)
	}
	if err != nil {
		d.failf(checkCorrupt, "%s: %v", name, err)
		return
	}
	d.verifyBackup(name, b, data)
}

// verifyObject reads a backup from the bucket without gitswarm, and reports whether it could.
func (d *dataRun) verifyObject(ctx context.Context, key string, b backupRecord) bool {
	object, err := d.bucket.server.Get(ctx, seaweed.Bucket, key)
	if err != nil {
		return false
	}
	name := "backup " + b.ID + " in the bucket"
	if data, err := d.bucket.decode(object, d.Files); err != nil {
		d.failf(checkCorrupt, "%s: %v", name, err)
	} else {
		d.verifyBackup(name, b, data)
	}
	return true
}

// verifyBackup checks a copy against the backup's digest, if it has one, and the books in a dump. The books in an
// archive are checked when it is restored.
func (d *dataRun) verifyBackup(name string, b backupRecord, data []byte) {
	d.count("backup copies verified", 1)
	if digest := fmt.Sprintf("sha256:%x", sha256.Sum256(data)); b.Digest != "" && digest != b.Digest {
		d.failf(checkCorrupt, "%s has the digest %s instead of %s", name, digest, b.Digest)
	}
	if !d.Files && b.Began.After(d.bank.opened) {
		d.record(name, b.Began, books{copiedRows(string(data), "account"), copiedRows(string(data), "transfer")})
	}
}

// copiedRows returns the rows of a table in the output of pg_dumpall.
func copiedRows(dump, table string) (rows [][]string) {
	_, rest, _ := strings.Cut(dump, "\nCOPY public."+table+" ")
	for _, line := range strings.Split(rest, "\n")[1:] {
		if line == `\.` {
			return rows
		}
		rows = append(rows, strings.Split(line, "\t"))
	}
	return nil
}

// watchAllWriters scans /proc for two containers, on any nodes, that have the volume mounted
// read-write. The scratch copy of a restore is another directory, and does not count.
func (d *dataRun) watchAllWriters(ctx context.Context) {
	nodeOf := func(w writer) string {
		i := slices.IndexFunc(d.nodes, func(n *node) bool { return n.device == w.device })
		if i < 0 || !strings.HasPrefix(w.directory, "/volumes/"+volume+"/") {
			return ""
		}
		return d.nodes[i].Name
	}
	for sleep.For(ctx, 2*writerScanInterval) == nil {
		all := slices.DeleteFunc(slices.Clone(sharedWriters()), func(w writer) bool { return nodeOf(w) == "" })
		if len(all) > 0 {
			d.sawWriter.Store(true)
		}
		// Both were found before now, so if both still run, they overlap.
		if all = slices.DeleteFunc(all, func(w writer) bool { return mountNamespace(w.process) != w.namespace }); len(all) > 1 {
			d.failf(checkWriters, "containers on %s and %s have the volume mounted read-write at %s", nodeOf(all[0]), nodeOf(all[1]), time.Now().UTC().Format(clock))
		}
	}
}
