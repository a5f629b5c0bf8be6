package archive

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/tree"
)

// maxWindow limits the memory that a zstd stream can make the decoder allocate.
const maxWindow = 64 << 20

// Unpack extracts an archive written by Pack into dir, which must not exist. On success, everything
// has been synced to disk. On failure, the partially extracted directory is left in place.
func Unpack(ctx context.Context, from io.Reader, dir string) error {
	plain, err := zstd.NewReader(from, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return err
	}
	defer plain.Close()
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	// A default ACL on the parent would otherwise be inherited by every entry.
	if err := tree.Path(dir).PruneXattrs(nil); err != nil {
		return fmt.Errorf("unpack into %s: %w", dir, err)
	}
	root, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer root.Close()

	u := unpacker{ctx: ctx, root: root, buf: make([]byte, bufferSize)}
	defer u.closeDirs()
	packed := &entryReader{in: plain}
	for {
		header, err := packed.next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			err = ctx.Err()
		}
		if err == nil {
			err = u.add(header, packed.content)
		}
		if err != nil {
			return fmt.Errorf("unpack into %s: %w", dir, err)
		}
	}
	if len(u.open) == 0 {
		return fmt.Errorf("unpack into %s: %w", dir, io.ErrUnexpectedEOF)
	}
	if _, err := io.Copy(io.Discard, plain); err != nil { // the checksum follows the last entry
		return fmt.Errorf("unpack into %s: %w", dir, err)
	}
	if err := u.finishDirs(0); err != nil {
		return fmt.Errorf("unpack into %s: %w", dir, err)
	}
	return unix.Syncfs(int(root.Fd()))
}

type unpacker struct {
	ctx  context.Context
	root *os.File
	buf  []byte
	open []openDir // stack of directories from the root to the parent of the last entry
}

// An openDir is a directory that is being extracted. Its mode and times are set after all of its
// entries have been extracted.
type openDir struct {
	name   string // "." or "a/b"
	handle *os.File
	header *tar.Header
}

func (u *unpacker) add(header *tar.Header, content io.Reader) error {
	name := path.Clean(header.Name)
	if len(u.open) == 0 {
		if name != "." || header.Typeflag != tar.TypeDir {
			return errors.New("archive does not start with its root directory")
		}
		root, err := os.Open(handle(u.root) + "/.")
		u.open = append(u.open, openDir{name, root, header})
		return err
	}
	if !path.IsAbs(name) && name != "." && name != ".." && !strings.HasPrefix(name, "../") {
		for i := len(u.open) - 1; i >= 0; i-- {
			if u.open[i].name == path.Dir(name) {
				if err := u.finishDirs(i + 1); err != nil {
					return err
				}
				return u.create(name, header, content)
			}
		}
	}
	return fmt.Errorf("entry %q precedes its parent directory", header.Name)
}

// create creates an entry in the most recently opened directory.
func (u *unpacker) create(name string, header *tar.Header, content io.Reader) error {
	at := handle(u.open[len(u.open)-1].handle) + "/" + path.Base(name)
	var err error
	switch header.Typeflag {
	case tar.TypeLink:
		return u.link(header.Linkname, at)
	case tar.TypeDir:
		if err := os.Mkdir(at, 0o700); err != nil {
			return withPath(name, err)
		}
		opened, err := open(at, unix.O_RDONLY|unix.O_DIRECTORY, 0)
		if err == nil {
			u.open = append(u.open, openDir{name, opened, header})
		}
		return err
	case tar.TypeReg:
		err = u.file(at, header, content)
	case tar.TypeSymlink:
		err = os.Symlink(header.Linkname, at)
	case tar.TypeFifo:
		err = unix.Mknod(at, unix.S_IFIFO|0o600, 0)
	case tar.TypeChar, tar.TypeBlock:
		kind := uint32(unix.S_IFCHR)
		if header.Typeflag == tar.TypeBlock {
			kind = unix.S_IFBLK
		}
		err = unix.Mknod(at, kind|0o600, int(unix.Mkdev(uint32(header.Devmajor), uint32(header.Devminor))))
	default:
		err = fmt.Errorf("unsupported entry type %q", header.Typeflag)
	}
	if err != nil {
		return withPath(name, err)
	}
	return withPath(name, setAttributes(at, header))
}

// withPath replaces the /proc/self/fd path in err, which would be meaningless to the user, with the
// given file name.
func withPath(name string, err error) error {
	var inner *os.PathError
	var link *os.LinkError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &inner):
		return &os.PathError{Op: inner.Op, Path: name, Err: inner.Err}
	case errors.As(err, &link):
		return &os.PathError{Op: link.Op, Path: name, Err: link.Err}
	}
	return fmt.Errorf("%s: %w", name, err)
}

// link creates a hard link to a previously extracted file.
func (u *unpacker) link(target, at string) error {
	fd, err := unix.Openat2(int(u.root.Fd()), target, &unix.OpenHow{
		Flags: unix.O_PATH | unix.O_NOFOLLOW | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS,
	})
	if err != nil {
		return &os.PathError{Op: "link", Path: target, Err: err}
	}
	defer unix.Close(fd)
	err = unix.Linkat(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", fd), unix.AT_FDCWD, at, unix.AT_SYMLINK_FOLLOW)
	if err != nil {
		return &os.PathError{Op: "link", Path: target, Err: err}
	}
	return nil
}

func (u *unpacker) file(at string, header *tar.Header, content io.Reader) (err error) {
	file, err := open(at, unix.O_CREAT|unix.O_EXCL|unix.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	content = contextReader{u.ctx, content}
	if isSparse(header) {
		return unpackSparse(file, header, content, u.buf)
	}
	holes, err := parseHoles(header.PAXRecords[recordHoles], header.Size)
	if err != nil {
		return err
	}
	if err := file.Truncate(header.Size); err != nil {
		return err
	}
	last := int64(0)
	for _, h := range append(holes, hole{header.Size, header.Size}) {
		if _, err := file.Seek(last, io.SeekStart); err != nil {
			return err
		}
		if err := copyExactly(file, content, h.from-last, u.buf); err != nil {
			return err
		}
		if err := copyExactly(io.Discard, content, h.to-h.from, u.buf); err != nil {
			return err
		}
		last = h.to
	}
	return nil
}

// contextReader is a reader that fails once its context is done.
type contextReader struct {
	ctx  context.Context
	from io.Reader
}

// Read implements io.Reader.
func (i contextReader) Read(p []byte) (int, error) {
	if err := i.ctx.Err(); err != nil {
		return 0, err
	}
	return i.from.Read(p)
}

// finishDirs sets the attributes of the directories in u.open[first:] and closes them, deepest
// first.
func (u *unpacker) finishDirs(first int) error {
	for len(u.open) > first {
		last := u.open[len(u.open)-1]
		u.open = u.open[:len(u.open)-1]
		err := setAttributes(handle(last.handle)+"/.", last.header)
		last.handle.Close()
		if err != nil {
			return withPath(last.name, err)
		}
	}
	return nil
}

func (u *unpacker) closeDirs() {
	for _, dir := range u.open {
		dir.handle.Close()
	}
}

// setAttributes applies the owner, mode, extended attributes and modification time in header.
func setAttributes(at string, header *tar.Header) error {
	mtime, err := unix.TimeToTimespec(header.ModTime)
	if err != nil {
		return &os.PathError{Op: "set times", Path: at, Err: err}
	}
	return tree.SetAttrs(at, tree.Attrs{
		UID: header.Uid, GID: header.Gid, Mode: uint32(header.Mode), Symlink: header.Typeflag == tar.TypeSymlink,
		Atime: mtime, Mtime: mtime, Xattrs: parseXattrs(header.PAXRecords), Unsupported: tree.FailUnsupported,
	})
}
