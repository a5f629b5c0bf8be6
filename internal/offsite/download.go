package offsite

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
	"github.com/minio/minio-go/v7"

	"github.com/gitswarm/gitswarm/swarm"
)

// maxWindow limits the memory that an object can make the zstd decoder allocate.
const maxWindow = 64 << 20

// ErrCorrupt means that no version of an object has the content that was written.
var ErrCorrupt = errors.New("the object is corrupt")

// GetOptions configures Get.
type GetOptions struct {
	Decompress bool         // undo PutOptions.Compress
	Raw        bool         // return the object as it is stored
	Digest     swarm.Digest // of the output, if it is known

	// KeepCompressed, with Decompress, writes the object's zstd stream. It is still decompressed to verify Digest.
	KeepCompressed bool
}

// Get decrypts an object and copies it to the writer. It resumes a download that breaks off. If the
// object was deleted or overwritten, it reads the oldest intact version. A truncated or modified
// object is an ErrCorrupt, in which case the output is incomplete.
func (t *Target) Get(ctx context.Context, key string, options GetOptions, to io.Writer) error {
	if t.identity == nil {
		return errNoIdentity
	}
	current := &download{Target: t, ctx: ctx, key: key}
	defer current.close()
	missing := t.request(ctx, "download", key, current.connect)
	if missing != nil && !errors.Is(missing, fs.ErrNotExist) {
		return missing
	}
	if missing == nil && !current.versioned {
		return t.read(current, options, to)
	}
	versions, known, err := t.versions(ctx, key)
	switch {
	case err != nil:
		return err
	case missing == nil && len(versions) <= 1:
		err = t.read(current, options, to)
		if !known && errors.Is(err, ErrCorrupt) {
			err = fmt.Errorf("%w; %s", err, versionsHint)
		}
		return err
	case !known:
		return fmt.Errorf("%w; %s", missing, versionsHint)
	case len(versions) == 0:
		return missing
	}
	current.close()
	return t.readIntact(ctx, key, versions, options, to)
}

const versionsHint = "if the bucket keeps earlier versions, grant s3:ListBucketVersions and s3:GetObjectVersion to read them"

// readIntact reads the first of the versions that is intact. Output cannot be taken back, so it
// verifies each version but the last beforehand.
func (t *Target) readIntact(ctx context.Context, key string, versions history, options GetOptions, to io.Writer) error {
	denied := false
	var failure error = &StorageError{Op: t.operation("download", key), Err: minio.ErrorResponse{Code: "NoSuchKey"}}
	for i, v := range versions {
		read := func(to io.Writer) error {
			from := &download{Target: t, ctx: ctx, key: key, version: v.selector()}
			defer from.close()
			return t.read(from, options, to)
		}
		var err error
		switch {
		case i == len(versions)-1:
			err = read(to)
		case options.Raw && options.Digest == "": // there is nothing to verify it with
			if _, err = t.head(ctx, key, v.id); err == nil {
				return read(to)
			}
		default:
			if err = read(io.Discard); err == nil {
				return read(to)
			}
		}
		switch {
		case errors.Is(err, ErrCorrupt):
			failure = err
		case !v.current && isUnavailableVersion(err):
			denied = denied || errorCode(err) == "AccessDenied"
		default:
			return err
		}
	}
	if denied {
		return fmt.Errorf("%w; %s", failure, versionsHint)
	}
	return failure
}

// read decodes and verifies one version.
func (t *Target) read(from *download, options GetOptions, to io.Writer) error {
	output, sum := &errorWriter{to: to}, sha256.New()
	compressed, plain := io.Discard, io.Writer(output)
	if options.KeepCompressed {
		compressed, plain = plain, compressed
	}
	if options.Digest != "" {
		plain = io.MultiWriter(plain, sum)
	}
	err := t.decode(from, options, compressed, plain)
	if err := cmp.Or(from.err, output.err); err != nil {
		return err
	}
	if _, ok := errors.AsType[*age.NoIdentityMatchError](err); ok {
		err = ErrWrongKey
	}
	if got := swarm.Digest(fmt.Sprintf("sha256:%x", sum.Sum(nil))); err == nil && options.Digest != "" && got != options.Digest {
		err = fmt.Errorf("expected digest %s, got %s", options.Digest, got)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w: %w", from.key, ErrCorrupt, err)
	}
	return nil
}

// errorWriter remembers the error of a writer, which says nothing about the object.
type errorWriter struct {
	to  io.Writer
	err error
}

// Write implements io.Writer.
func (w *errorWriter) Write(p []byte) (n int, err error) {
	n, w.err = w.to.Write(p)
	return n, w.err
}

// decode writes an object's content to the last writer. If it decompresses that, it also copies the zstd stream.
func (t *Target) decode(from io.Reader, options GetOptions, compressed, to io.Writer) error {
	if options.Raw {
		_, err := io.Copy(to, from)
		return err
	}
	plain, err := age.Decrypt(from, t.identity)
	if err != nil {
		return err
	}
	if options.Decompress {
		decoder, err := zstd.NewReader(io.TeeReader(plain, compressed), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
		if err != nil {
			return err
		}
		defer decoder.Close()
		plain = decoder
	}
	_, err = io.Copy(to, plain)
	return err
}

// download is an io.Reader over an object that reconnects with a range request after an error.
type download struct {
	*Target
	ctx     context.Context
	key     string
	version string // empty for the current one
	offset  int64
	end     int64 // exclusive; 0 means the end of the object

	body      io.ReadCloser
	etag      string
	versioned bool  // the bucket has versioning
	err       error // the error that ended the download
}

// Read implements io.Reader.
func (d *download) Read(p []byte) (n int, err error) {
	if d.err != nil {
		return 0, d.err
	}
	window := d.timeout
	if d.offset == 0 {
		window /= 10 // no work is lost yet
	}
	ended := false
	d.err = d.retry(d.ctx, window, "download", d.key, func() (err error) {
		if err := d.connect(); err != nil {
			return err
		}
		n, err = d.body.Read(p)
		d.offset += int64(n)
		if ended = errors.Is(err, io.EOF); err == nil || ended || n > 0 { // an error recurs on the next call
			return nil
		}
		d.close()
		return err
	})
	if ended {
		return n, io.EOF
	}
	return n, d.err
}

func (d *download) connect() error {
	if d.body != nil {
		return nil
	}
	options := minio.GetObjectOptions{VersionID: d.version}
	if d.end > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-%d", d.offset, d.end-1))
	} else if d.offset > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-", d.offset))
	}
	if d.etag != "" && d.offset > 0 {
		options.Set("If-Match", `"`+d.etag+`"`)
	}
	body, info, _, err := d.client.GetObject(d.ctx, d.bucket(), d.object(d.key), options)
	if err == nil {
		d.body, d.etag, d.versioned = body, info.ETag, info.VersionID != ""
	}
	return err
}

func (d *download) close() {
	if d.body != nil {
		d.body.Close()
		d.body = nil
	}
}
