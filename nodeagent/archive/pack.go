package archive

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/tree"
	"github.com/gitswarm/gitswarm/swarm"
)

// Pack writes an archive of dir to a stream and returns its Sum. It fails if a file is modified
// while it is being read.
//
// The optional callback reports progress. Each call passes the number of on-disk bytes processed
// since the previous call, and the numbers add up to the result of Size.
func Pack(ctx context.Context, dir string, to io.Writer, read func(bytes int64)) (Sum, error) {
	return PackAs(ctx, dir, ".", to, read)
}

// PackAs is like Pack for a parent directory whose only entry is dir, under the given name.
func PackAs(ctx context.Context, dir, name string, to io.Writer, read func(bytes int64)) (Sum, error) {
	compressed, err := zstd.NewWriter(to, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return Sum{}, err
	}
	p := packer{out: compressed, to: tar.NewWriter(compressed), sum: newHasher(), read: read, root: name}
	sum, err := p.pack(ctx, dir)
	if err == nil {
		err = p.to.Close()
	}
	return sum, errors.Join(err, compressed.Close())
}

// SumOf returns the Sum that Pack would return for dir, without writing an archive.
func SumOf(ctx context.Context, dir string, read func(bytes int64)) (Sum, error) {
	p := packer{sum: newHasher(), read: read}
	return p.pack(ctx, dir)
}

// SumLike returns the Sum of dir in the form of another digest, so that the two can be compared
// even if the file systems keep different holes, or if SELinux has labeled a copy of unlabeled files.
func SumLike(ctx context.Context, dir string, like swarm.Digest, read func(bytes int64)) (Sum, error) {
	p := packer{sum: newHasher(), fixedForm: true, read: read}
	_, _ = fmt.Sscanf(string(like), sparseDigestPrefix, &p.sum.sparseFrom) // stays 0 without the prefix
	sum, err := p.pack(ctx, dir)
	if err != nil || sum.Digest == like || !p.labeled {
		return sum, err
	}
	again := packer{sum: newHasher(), fixedForm: true, omitLabels: true}
	again.sum.sparseFrom = p.sum.sparseFrom
	return again.pack(ctx, dir)
}

// recordLabel holds a file's SELinux label. A host with SELinux gives every file one, and lets nobody remove it.
const recordLabel = recordXattrPrefix + "security.selinux"

type packer struct {
	ctx       context.Context
	root      string      // the name of the directory in the archive; empty means "."
	out       io.Writer   // the stream below to
	to        *tar.Writer // nil if only the sum is needed
	sum       *hasher
	fixedForm bool  // sum.sparseFrom was given
	holeBytes int64 // in the files so far
	links     tree.Links
	read      func(int64)
	buf       []byte

	labeled    bool // a file so far has an SELinux label
	omitLabels bool
}

func (p *packer) pack(ctx context.Context, dir string) (Sum, error) {
	p.ctx, p.links, p.buf = ctx, tree.Links{}, make([]byte, bufferSize)
	if p.read == nil {
		p.read = func(int64) {}
	}
	if err := walkAs(ctx, dir, cmp.Or(p.root, "."), p.add); err != nil {
		return Sum{}, fmt.Errorf("pack %s: %w", dir, err)
	}
	return p.sum.result(), nil
}

func (p *packer) add(e entry) error {
	if first := p.links.Earlier(e.name, &e.stat); first != "" {
		return p.writeHeader(&tar.Header{Name: e.name, Typeflag: tar.TypeLink, Linkname: first, Format: tar.FormatPAX})
	}

	header := &tar.Header{
		Name: e.name, Mode: int64(e.stat.Mode & 0o7777), Uid: int(e.stat.Uid), Gid: int(e.stat.Gid),
		ModTime: time.Unix(e.stat.Mtim.Unix()), Format: tar.FormatPAX,
	}
	var err error
	if header.PAXRecords, err = readXattrs(e); err != nil {
		return err
	}
	p.labeled = p.labeled || header.PAXRecords[recordLabel] != ""
	if p.omitLabels {
		delete(header.PAXRecords, recordLabel)
	}
	switch e.kind() {
	case unix.S_IFREG:
		return p.addFile(e, header)
	case unix.S_IFDIR:
		header.Typeflag, header.Name = tar.TypeDir, header.Name+"/"
	case unix.S_IFLNK:
		header.Typeflag = tar.TypeSymlink
		if header.Linkname, err = os.Readlink(e.path); err != nil {
			return err
		}
	case unix.S_IFIFO:
		header.Typeflag = tar.TypeFifo
	default:
		header.Typeflag = tar.TypeChar
		if e.kind() == unix.S_IFBLK {
			header.Typeflag = tar.TypeBlock
		}
		header.Devmajor, header.Devminor = int64(unix.Major(e.stat.Rdev)), int64(unix.Minor(e.stat.Rdev))
	}
	return p.writeHeader(header)
}

func (p *packer) writeHeader(header *tar.Header) error {
	p.sum.add(header)
	if p.to == nil {
		return nil
	}
	return p.to.WriteHeader(header)
}

func (p *packer) addFile(e entry, header *tar.Header) error {
	file, err := open(e.path, unix.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	header.Typeflag, header.Size = tar.TypeReg, e.stat.Size
	holes, err := findHoles(file, header.Size)
	if err != nil {
		return err
	}
	in := &progressReader{ctx: p.ctx, file: file, count: p.read}
	if p.skipsHoles(holes) {
		err = p.addSparse(in, header, holes)
	} else {
		err = p.addDense(in, header, largestHoles(holes))
	}
	p.read(onDisk(e.stat) - in.total) // progress adds up to the file's size on disk
	var now unix.Stat_t
	if err == nil {
		err = unix.Fstat(int(file.Fd()), &now)
	}
	if errors.Is(err, io.ErrUnexpectedEOF) || err == nil && (now.Size != e.stat.Size || now.Mtim != e.stat.Mtim) {
		return errors.New("file was modified while it was being read")
	}
	return err
}

// addDense adds a file with zeros in place of its holes.
func (p *packer) addDense(in *progressReader, header *tar.Header, holes []hole) error {
	if len(holes) > 0 {
		header.PAXRecords[recordHoles] = formatHoles(holes)
	}
	if err := p.writeHeader(header); err != nil {
		return err
	}
	var to io.Writer = p.sum.hash
	if p.to != nil {
		to = io.MultiWriter(p.sum.hash, p.to)
	}
	at := int64(0)
	for _, h := range append(holes, hole{header.Size, header.Size}) {
		if _, err := in.file.Seek(at, io.SeekStart); err != nil {
			return err
		}
		if err := copyExactly(to, in, h.from-at, p.buf); err != nil {
			return err
		}
		if err := copyExactly(to, zeros{}, h.to-h.from, p.buf); err != nil {
			return err
		}
		at = h.to
	}
	return nil
}

// bufferSize is a multiple of blockSize.
const bufferSize = 256 << 10

// copyExactly copies n bytes, filling buf for every write but the last. It returns
// io.ErrUnexpectedEOF if fewer are available.
func copyExactly(to io.Writer, from io.Reader, n int64, buf []byte) error {
	for n > 0 {
		chunk := buf[:min(n, int64(len(buf)))]
		if _, err := io.ReadFull(from, chunk); errors.Is(err, io.EOF) {
			return io.ErrUnexpectedEOF
		} else if err != nil {
			return err
		}
		if _, err := to.Write(chunk); err != nil {
			return err
		}
		n -= int64(len(chunk))
	}
	return nil
}

// progressReader reads a file, reporting progress, until its context is done.
type progressReader struct {
	ctx   context.Context
	file  *os.File
	count func(int64)
	total int64
}

// Read implements io.Reader.
func (c *progressReader) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := c.file.Read(p)
	c.total += int64(n)
	c.count(int64(n))
	return n, err
}
