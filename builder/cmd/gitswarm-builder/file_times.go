package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/tonistiigi/fsutil"
	"github.com/tonistiigi/fsutil/types"
)

// fileTimes gives context files the modification times that they would have in a long-lived work
// tree: a file's time changes exactly when its content does. Git stores no times, but BuildKit's
// context transfer, make, cargo and the ETags of web servers all depend on them.
type fileTimes struct {
	file     string
	changed  time.Time
	previous map[string]fileVersion

	mu      sync.Mutex
	current map[string]fileVersion
}

type fileVersion struct {
	Sum     string
	ModTime time.Time
}

func (s *state) timesDir() string { return filepath.Join(s.cacheDir, "times") }

func loadFileTimes(s *state, name string) *fileTimes {
	file := filepath.Join(s.timesDir(), fmt.Sprintf("%x", sha256.Sum256([]byte(name))))
	t := &fileTimes{file: file, changed: s.changed, current: map[string]fileVersion{}}
	if data, err := os.ReadFile(file); err != nil || gob.NewDecoder(bytes.NewReader(data)).Decode(&t.previous) != nil {
		t.previous = nil // every file counts as changed
	}
	return t
}

func (t *fileTimes) save() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.current) == 0 {
		return nil
	}
	var data bytes.Buffer
	if err := errors.Join(gob.NewEncoder(&data).Encode(t.current), os.MkdirAll(filepath.Dir(t.file), 0o700)); err != nil {
		return err
	}
	return os.WriteFile(t.file, data.Bytes(), 0o600)
}

func (t *fileTimes) modTime(key, path string, mode fs.FileMode) (time.Time, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if version, ok := t.current[key]; ok {
		return version.ModTime, nil
	}
	sum, err := contentSum(path, mode)
	if err != nil {
		return time.Time{}, err
	}
	version := t.previous[key]
	if version.Sum != sum {
		modTime := t.changed
		if modTime.Unix() == version.ModTime.Unix() { // layers store whole seconds
			modTime = time.Unix(modTime.Unix()+1, 0)
			time.Sleep(time.Until(modTime))
		}
		version = fileVersion{sum, modTime}
	}
	t.current[key] = version
	return version.ModTime, nil
}

// contentSum hashes a file's bytes, a directory's names or a link's target.
func contentSum(path string, mode fs.FileMode) (string, error) {
	sum := sha256.New()
	switch {
	case mode&fs.ModeSymlink != 0:
		return os.Readlink(path)
	case mode.IsDir():
		entries, err := os.ReadDir(path)
		if err != nil {
			return "", err
		}
		for _, entry := range entries {
			sum.Write([]byte(entry.Name() + "/"))
		}
	case mode.IsRegular():
		file, err := os.Open(path)
		if err != nil {
			return "", err
		}
		defer file.Close()
		if _, err := io.Copy(sum, file); err != nil {
			return "", err
		}
	}
	return string(sum.Sum(nil)), nil
}

// contextFS is a context directory as BuildKit sees it: owned by root, with times from fileTimes.
type contextFS struct {
	fsutil.FS
	name, dir string
	times     *fileTimes
}

func (c *contextFS) Walk(ctx context.Context, target string, visit fs.WalkDirFunc) error {
	return c.FS.Walk(ctx, target, func(path string, entry fs.DirEntry, err error) error {
		if entry != nil {
			entry = contextEntry{entry, c, path}
		}
		return visit(path, entry, err)
	})
}

// contextEntry hashes a file only when asked for its metadata, so that ignored files are not read.
type contextEntry struct {
	fs.DirEntry
	in   *contextFS
	path string
}

func (e contextEntry) Info() (fs.FileInfo, error) {
	info, err := e.DirEntry.Info()
	if err != nil {
		return nil, err
	}
	modTime, err := e.in.times.modTime(e.in.name+"\x00"+e.path, filepath.Join(e.in.dir, e.path), info.Mode())
	if err != nil {
		return nil, err
	}
	stat := info.Sys().(*types.Stat)
	stat.Uid, stat.Gid, stat.Xattrs, stat.ModTime = 0, 0, nil, modTime.UnixNano()
	return info, nil
}
