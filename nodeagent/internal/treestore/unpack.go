package treestore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/gitswarm/gitswarm/internal/filetree"
	"github.com/gitswarm/gitswarm/internal/util/codec"
)

// unpack downloads a pack into dir.
func unpack(ctx context.Context, dir string, pack filetree.Pack, get filetree.Getter) error {
	data, err := get(ctx, pack.Digest)
	if err != nil {
		return err
	}
	var entries []filetree.Entry
	if err := codec.Decode(data, &entries); err != nil {
		return fmt.Errorf("decode pack %s: %w", pack.Digest, err)
	}
	for i, entry := range entries {
		if !entry.Mode.IsRegular() {
			continue
		}
		if err := writeContent(ctx, filepath.Join(dir, strconv.Itoa(i)), entry, pack, get); err != nil {
			return err
		}
		entries[i].Data = nil
	}
	if data, err = codec.Encode(entries); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "list"), data, 0o600)
}

func writeContent(ctx context.Context, path string, entry filetree.Entry, pack filetree.Pack, get filetree.Getter) (err error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Chmod(entry.Mode.Perm()), file.Close()) }()
	if len(pack.Chunks) == 0 {
		_, err = file.Write(entry.Data)
		return err
	}
	for _, chunk := range pack.Chunks {
		data, err := get(ctx, chunk)
		if err == nil {
			_, err = file.Write(data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// A tree within these limits gets copies of its files instead of hard links. Containers see the link
// count, and some programs, such as cron, ignore a configuration file that has several links.
const (
	maxCopiedPacks = 32 // about 2,000 entries
	maxCopiedBytes = 16 << 20
)

func isSmall(packs []filetree.Pack) bool {
	var size int64
	for _, pack := range packs {
		size += pack.Size
	}
	return len(packs) <= maxCopiedPacks && size <= maxCopiedBytes
}

// assemble creates a directory from unpacked packs. Each entry must be in a directory that an earlier
// entry created, so no path leads through a symbolic link.
func (s *Store) assemble(ctx context.Context, root string, packs []filetree.Pack) error {
	if err := makeDir(root, 0o755); err != nil {
		return err
	}
	dirs, place := map[string]bool{".": true}, os.Link
	if isSmall(packs) {
		place = duplicate
	}
	for _, pack := range packs {
		part := s.path("parts", pack.Digest)
		var entries []filetree.Entry
		data, err := os.ReadFile(filepath.Join(part, "list"))
		if err == nil {
			err = errors.Join(codec.Decode(data, &entries), ctx.Err())
		}
		for i := 0; err == nil && i < len(entries); i++ {
			entry, name := entries[i], string(entries[i].Path)
			switch path := filepath.Join(root, name); {
			case !filepath.IsLocal(name) || name != filepath.Clean(name) || !dirs[filepath.Dir(name)]:
				err = fmt.Errorf("pack %s has the invalid path %q", pack.Digest, name)
			case entry.Mode.IsDir():
				dirs[name], err = true, makeDir(path, entry.Mode)
			case entry.Mode.IsRegular():
				err = place(filepath.Join(part, strconv.Itoa(i)), path)
			default:
				err = os.Symlink(string(entry.Data), path)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// duplicate copies a file with its mode and modification time.
func duplicate(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	info, err := source.Stat()
	if err != nil {
		return err
	}
	file, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, source)
	return errors.Join(err, file.Chmod(info.Mode()), file.Close(), os.Chtimes(to, time.Time{}, info.ModTime()))
}

// makeDir ignores the umask.
func makeDir(path string, mode fs.FileMode) error {
	if err := os.Mkdir(path, 0o700); err != nil {
		return err
	}
	return os.Chmod(path, mode.Perm())
}
