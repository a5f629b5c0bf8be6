package gitsync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/go-git/go-billy/v5"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
)

// packContext says what is sealed here: packs and their indexes. An index names
// its objects by their content, which is as good as a guess that is confirmed.
var packContext = []byte("git pack")

// What packs and indexes in clear begin with, by gitformat-pack(5).
var (
	clearPack  = []byte("PACK")
	clearIndex = []byte("\xfftOc")
)

// incoming begins the names of files that are not whole yet.
const incoming = "incoming-"

// sealedFolder shows go-git a folder's packs in clear.
type sealedFolder struct {
	billy.Filesystem
	keyring *seal.Keyring
}

func openSealed(dir string, keyring *seal.Keyring) sealedFolder {
	return sealedFolder{inClear(dir), keyring}
}

// Open implements billy.Filesystem.
func (s sealedFolder) Open(name string) (billy.File, error) {
	if !isPack(name) { // go-git looks for a loose object before each packed one
		return nil, fs.ErrNotExist
	}
	file, err := s.Filesystem.Open(name)
	if err != nil {
		return file, err
	}
	size, err := file.Seek(0, io.SeekEnd)
	if err == nil {
		var clear *seal.File
		if clear, err = s.keyring.OpenFile(file, size, packContext); err == nil {
			return sealedFile{file, clear}, nil
		}
	}
	return nil, errors.Join(err, file.Close())
}

func isPack(name string) bool {
	return strings.HasSuffix(name, ".pack") || strings.HasSuffix(name, ".idx")
}

// sealedFile reads in clear what lies sealed.
type sealedFile struct {
	billy.File
	clear *seal.File
}

func (f sealedFile) Read(p []byte) (int, error)               { return f.clear.Read(p) }
func (f sealedFile) ReadAt(p []byte, at int64) (int, error)   { return f.clear.ReadAt(p, at) }
func (f sealedFile) Seek(to int64, whence int) (int64, error) { return f.clear.Seek(to, whence) }
func (f sealedFile) Write([]byte) (int, error)                { return 0, fs.ErrPermission }
func (f sealedFile) Truncate(int64) error                     { return fs.ErrPermission }

// keep writes a sealed file: durable, and whole or not at all. fill gives its name.
func keep(keyring *seal.Keyring, folder string, fill func(f *seal.File) (name string, err error)) error {
	disk, err := os.CreateTemp(folder, incoming+"*")
	if err != nil {
		return fmt.Errorf("store pack: %w", err)
	}
	defer os.Remove(disk.Name())
	defer disk.Close()

	f, err := keyring.CreateFile(disk, packContext)
	if err != nil {
		return fmt.Errorf("store pack: %w", err)
	}
	name, err := fill(f)
	if err != nil {
		return err
	}
	if err = f.Flush(); err == nil {
		err = disk.Sync()
	}
	if err == nil {
		err = os.Rename(disk.Name(), filepath.Join(folder, name))
	}
	if err != nil {
		return fmt.Errorf("store pack: %w", err)
	}
	return atomicfile.SyncFolder(folder)
}

// Reseal writes every pack anew that is not sealed with the current data key: an
// older build left it in clear, or the key is a former one.
func (s *Syncer) Reseal(ctx context.Context) error {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("re-encrypt packs: %w", err)
	}
	for _, entry := range entries {
		if err := s.storeIn(entry.Name()).reseal(ctx); err != nil {
			return fmt.Errorf("re-encrypt packs: %w", err)
		}
	}
	return nil
}

func (s *store) reseal(ctx context.Context) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	unmigrated, err := filepath.Glob(filepath.Join(s.dir, "g*", "objects", "pack"))
	if err != nil {
		return err
	}
	for _, folder := range append(unmigrated, s.packFolder()) {
		if err := resealFolder(ctx, s.keyring, folder, s.state.Load() == nil); err != nil {
			return err
		}
	}
	return nil
}

// resealFolder is for the holder of the store's lock. Trees may be read meanwhile, and unless the folder is
// idle, packs may be arriving.
func resealFolder(ctx context.Context, keyring *seal.Keyring, folder string, idle bool) error {
	entries, err := os.ReadDir(folder)
	for _, entry := range entries {
		switch name := entry.Name(); {
		case err != nil:
		case strings.HasPrefix(name, incoming) && idle: // of a process that was killed
			err = os.Remove(filepath.Join(folder, name))
		case isPack(name):
			err = errors.Join(ctx.Err(), resealFile(keyring, folder, name))
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the source is no longer followed
	}
	return err
}

// resealFile removes what cannot be read: it is fetched again.
func resealFile(keyring *seal.Keyring, folder, name string) error {
	path := filepath.Join(folder, name)
	disk, err := os.Open(path)
	if err != nil {
		return err
	}
	defer disk.Close()
	header := make([]byte, seal.HeaderSize)
	if _, err := disk.ReadAt(header, 0); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if key, err := seal.KeyOf(header); err == nil && key == keyring.Current() {
		return nil
	}

	var from io.Reader = disk
	if !bytes.HasPrefix(header, clearPack) && !bytes.HasPrefix(header, clearIndex) {
		info, err := disk.Stat()
		if err != nil {
			return err
		}
		if from, err = keyring.OpenFile(disk, info.Size(), packContext); err != nil {
			return os.Remove(path)
		}
	}
	err = keep(keyring, folder, func(to *seal.File) (string, error) {
		_, err := io.Copy(to, from)
		return name, err
	})
	if errors.Is(err, seal.ErrTampered) || errors.Is(err, seal.ErrTruncated) {
		return os.Remove(path)
	}
	return err
}
