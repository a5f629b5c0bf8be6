// Package archive packs a directory into a stream and unpacks it, preserving owners, modes,
// modification times, links, extended attributes, devices and sparse files.
//
// The stream is a zstd-compressed tar archive, so it can be extracted without gitswarm. Sockets are
// skipped, because the process that listens on one recreates it. The package never follows symbolic
// links or writes outside the given directory.
//
// The holes of sparse files are stored and hashed as zeros up to maxDenseHoles, which older builds
// can read and verify. Beyond that, they cost nothing; see sparse_format.go.
package archive

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"io"

	"archive/tar"

	"github.com/gitswarm/gitswarm/swarm"
)

// Sum summarizes a directory's contents. Two directories with the same Digest have the same names,
// contents, owners, modes, modification times, links and extended attributes. Holes are not part of
// the digest, because their boundaries depend on the file system, but large ones change its form;
// use SumLike to verify a copy.
type Sum struct {
	Entries int64 // number of files, directories and links
	Bytes   int64 // total file size, including holes
	Digest  swarm.Digest
}

// hasher computes a Sum.
type hasher struct {
	sum  Sum
	hash hash.Hash

	// sparseFrom is the number of the first entry whose content is hashed by a blockHasher, counted
	// from 1. It is 0 if all content is hashed in full.
	sparseFrom int64
}

func newHasher() *hasher { return &hasher{hash: sha256.New()} }

// add hashes an entry's header. The caller then writes the entry's content to s.hash.
func (s *hasher) add(h *tar.Header) {
	s.sum.Entries++
	s.sum.Bytes += h.Size
	records := make(map[string]string, len(h.PAXRecords))
	for key, value := range h.PAXRecords {
		if key != recordHoles {
			records[key] = value
		}
	}
	fmt.Fprintf(s.hash, "%q %c %o %d %d %d %d %q %d %d %q\n", h.Name, h.Typeflag, h.Mode, h.Uid, h.Gid,
		h.ModTime.UnixNano(), h.Size, h.Linkname, h.Devmajor, h.Devminor, records) // fmt prints maps in key order
}

func (s *hasher) result() Sum {
	s.sum.Digest = swarm.Digest("sha256:" + hex.EncodeToString(s.hash.Sum(nil)))
	if s.sparseFrom > 0 {
		s.sum.Digest = swarm.Digest(fmt.Sprintf(sparseDigestPrefix, s.sparseFrom)) + s.sum.Digest
	}
	return s.sum
}

// zeros is an endless reader of zero bytes. It supplies the contents of the holes in sparse files.
type zeros struct{}

// Read fills p with zeros.
func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

var _ io.Reader = zeros{}
