package offsite

import (
	"context"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
	"github.com/minio/minio-go/v7"
)

// maxWindow limits the memory that an object can make the zstd decoder allocate.
const maxWindow = 64 << 20

// GetOptions configures Get.
type GetOptions struct {
	Decompress bool // undo PutOptions.Compress
	Raw        bool // return the object as it is stored
}

// Get decrypts an object and copies it to the writer. It resumes a download that breaks off. A
// truncated or modified object is an error, in which case the output is incomplete.
func (t *Target) Get(ctx context.Context, key string, options GetOptions, to io.Writer) error {
	if t.identity == nil {
		return errNoIdentity
	}
	from := &download{Target: t, ctx: ctx, key: key}
	defer from.close()
	err := t.decode(from, options, to)
	if from.err != nil {
		return from.err
	}
	if _, ok := errors.AsType[*age.NoIdentityMatchError](err); ok {
		err = ErrWrongKey
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", key, err)
	}
	return nil
}

func (t *Target) decode(from io.Reader, options GetOptions, to io.Writer) error {
	if options.Raw {
		_, err := io.Copy(to, from)
		return err
	}
	plain, err := age.Decrypt(from, t.identity)
	if err != nil {
		return err
	}
	if options.Decompress {
		decoder, err := zstd.NewReader(plain, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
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
	ctx context.Context
	key string

	body   io.ReadCloser
	etag   string
	offset int64
	err    error // the error that ended the download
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
	var options minio.GetObjectOptions
	if d.offset > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-", d.offset))
		options.Set("If-Match", `"`+d.etag+`"`)
	}
	body, info, _, err := d.client.GetObject(d.ctx, d.bucket(), d.object(d.key), options)
	if err == nil {
		d.body, d.etag = body, info.ETag
	}
	return err
}

func (d *download) close() {
	if d.body != nil {
		d.body.Close()
		d.body = nil
	}
}
