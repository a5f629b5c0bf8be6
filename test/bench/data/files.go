package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

const (
	pageSize      = 8 << 10
	largeFileSize = 16 * megabyte
	smallFileSize = 32 << 10
)

// addFiles writes about size bytes into a new directory and returns the paths of the files. A
// sixteenth of the data is in small files. If compressible is set, it compresses to about half.
func addFiles(dir string, size int64, compressible bool) (paths []string, err error) {
	var seed [32]byte
	_, _ = rand.Read(seed[:]) // never fails
	random := mathrand.NewChaCha8(seed)
	buf := make([]byte, largeFileSize)
	for written := int64(0); written < size; {
		content := buf[:min(size-written, largeFileSize)]
		if written < size/16 {
			content = buf[:smallFileSize]
		}
		_, _ = random.Read(content) // never fails
		for at := 0; compressible && at+128 <= len(content); at += 128 {
			copy(content[at:], `{"type":"order","status":"shipped","currency":"EUR","payload":"`)
		}
		path := filepath.Join(dir, fmt.Sprint(len(paths)/100), fmt.Sprint(len(paths)))
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644)); err != nil {
			return nil, err
		}
		paths, written = append(paths, path), written+int64(len(content))
	}
	unix.Sync()
	return paths, nil
}

// changePages overwrites each page of the files with a probability of 1%, and returns the number of
// bytes that it wrote.
func changePages(paths []string) (changed int64, err error) {
	page := make([]byte, pageSize)
	for _, path := range paths {
		file, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return 0, err
		}
		size, err := file.Seek(0, unix.SEEK_END)
		for at := int64(0); at < size && err == nil; at += pageSize {
			if mathrand.IntN(100) == 0 {
				_, _ = rand.Read(page) // never fails
				_, err = file.WriteAt(page, at)
				changed += pageSize
			}
		}
		if err := errors.Join(err, file.Close()); err != nil {
			return 0, err
		}
	}
	return changed, nil
}
