package gitsync

import (
	"context"
	"fmt"
	"io"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/idxfile"

	"github.com/gitswarm/gitswarm/gitsync/pack"
	"github.com/gitswarm/gitswarm/internal/security/seal"
)

// receivePack writes a packfile to a directory and builds its index. The packfile may be at most
// limit bytes long. Both files are encrypted and synced to disk, and readers never see a partially
// transferred pack. If the pack is thin, the bases argument supplies the delta bases that it omits.
// It returns the name of both files, without extension.
func receivePack(ctx context.Context, keyring *seal.Keyring, dir string, r io.Reader, limit int64, bases pack.Kept) (string, error) {
	return writePack(keyring, dir, func(f *seal.File) (*idxfile.MemoryIndex, error) {
		n, err := io.Copy(f, io.LimitReader(r, limit+1))
		if err != nil {
			return nil, fmt.Errorf("receive objects: %w", err)
		}
		if n > limit {
			return nil, fmt.Errorf("%w: the commit is larger than %d MiB when packed: remove large files from the repository", pack.ErrRefused, limit>>20)
		}
		return pack.Index(ctx, f, bases)
	})
}

// writePack stores the packfile that write produces, with the index that it returns.
func writePack(keyring *seal.Keyring, dir string, write func(*seal.File) (*idxfile.MemoryIndex, error)) (name string, err error) {
	err = keep(keyring, dir, func(f *seal.File) (string, error) {
		index, err := write(f)
		if err != nil {
			return "", err
		}
		name = "pack-" + plumbing.Hash(index.PackfileChecksum).String()
		return name + ".pack", writeIndex(keyring, dir, name+".idx", index)
	})
	return name, err
}

func writeIndex(keyring *seal.Keyring, dir, name string, index *idxfile.MemoryIndex) error {
	return keep(keyring, dir, func(f *seal.File) (string, error) {
		if _, err := idxfile.NewEncoder(f).Encode(index); err != nil {
			return "", fmt.Errorf("index pack: %w", err)
		}
		return name, nil
	})
}
