package archive

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/fsutil/tree"
	"github.com/gitswarm/gitswarm/swarm"
)

// Pack writes an archive of dir to a stream and returns its Sum. It fails if a file is modified
// while it is being read.
//
// The optional callback reports progress. Each call passes the number of on-disk bytes processed
// since the previous call, and the numbers add up to the result of Size.
func Pack(ctx context.Context, dir string, to io.Writer, read func(bytes int64)) (Sum, error) {
	compressed, err := zstd.NewWriter(to, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return Sum{}, err
	}
	packed := tar.NewWriter(compressed)
	sum, err := pack(ctx, dir, packed, read)
	if err == nil {
		err = packed.Close()
	}
	return sum, errors.Join(err, compressed.Close())
}

// SumOf returns the Sum that Pack would return for dir, without writing an archive.
func SumOf(ctx context.Context, dir string, read func(bytes int64)) (Sum, error) {
	return pack(ctx, dir, nil, read)
}

func pack(ctx context.Context, dir string, to *tar.Writer, read func(int64)) (Sum, error) {
	if read == nil {
		read = func(int64) {}
	}
	p := packer{ctx: ctx, to: to, sum: newHasher(), links: tree.Links{}, read: read}
	if err := walk(ctx, dir, p.add); err != nil {
		return Sum{}, fmt.Errorf("pack %s: %w", dir, err)
	}
	return p.sum.result(), nil
}

type packer struct {
	ctx   context.Context
	to    *tar.Writer // nil if only the sum is needed
	sum   *hasher
	links tree.Links
	read  func(int64)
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
	if len(holes) > 0 {
		header.PAXRecords[recordHoles] = formatHoles(holes)
	}
	if err := p.writeHeader(header); err != nil {
		return err
	}
	err = p.copyContent(file, header.Size, holes, onDisk(e.stat))
	var now unix.Stat_t
	if err == nil {
		err = unix.Fstat(int(file.Fd()), &now)
	}
	if errors.Is(err, io.ErrUnexpectedEOF) || err == nil && (now.Size != e.stat.Size || now.Mtim != e.stat.Mtim) {
		return errors.New("file was modified while it was being read")
	}
	return err
}

// copyContent copies a file's content into the archive and the hash. The progress that it reports
// adds up to the file's size on disk.
func (p *packer) copyContent(file *os.File, size int64, holes []hole, onDisk int64) error {
	var to io.Writer = p.sum.hash
	if p.to != nil {
		to = io.MultiWriter(p.sum.hash, p.to)
	}
	in, at := &progressReader{ctx: p.ctx, file: file, count: p.read}, int64(0)
	for _, h := range append(holes, hole{size, size}) {
		if _, err := file.Seek(at, io.SeekStart); err != nil {
			return err
		}
		if err := copyExactly(to, in, h.from-at); err != nil {
			return err
		}
		if err := copyExactly(to, zeros{}, h.to-h.from); err != nil {
			return err
		}
		at = h.to
	}
	p.read(onDisk - in.total)
	return nil
}

// copyExactly copies n bytes. It returns io.ErrUnexpectedEOF if fewer are available.
func copyExactly(to io.Writer, from io.Reader, n int64) error {
	copied, err := io.CopyBuffer(struct{ io.Writer }{to}, io.LimitReader(from, n), make([]byte, min(n, 256<<10)+1))
	if err == nil && copied < n {
		err = io.ErrUnexpectedEOF
	}
	return err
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

// SumLike returns the Sum of dir in the form of another digest, so that the two can be compared.
func SumLike(ctx context.Context, dir string, like swarm.Digest, read func(bytes int64)) (Sum, error) {
	return pack(ctx, dir, nil, read)
}
