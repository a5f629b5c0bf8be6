package offsite

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"io"
	"slices"
	"sync"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
	"github.com/minio/minio-go/v7"
)

const (
	minPartSize = 8 << 20
	maxPartSize = 5 << 30 // S3 limit
	maxParts    = 10000   // S3 limit
	maxBuffers  = 3       // one is being filled while the others are being sent
)

// PutOptions configures Put.
type PutOptions struct {
	Compress bool  // compress with zstd before encrypting
	Raw      bool  // store the data as it is; the caller has encrypted it
	SizeHint int64 // expected size of the object, which determines the part size; 0 means unknown
}

// Put encrypts what write produces, stores it under key and returns the object's size. The object
// is created only if write returns nil. If the upload fails, so do the writes, and Put returns the
// StorageError in preference to the error from write.
func (t *Target) Put(ctx context.Context, key string, options PutOptions, write func(io.Writer) error) (int64, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	u := &upload{Target: t, ctx: ctx, cancel: cancel, key: key, partSize: partSize(options.SizeHint), free: make(chan []byte, maxBuffers)}
	for range maxBuffers - 1 {
		u.free <- nil // allocated on first use
	}
	err := t.encode(u, options, write)
	if err == nil {
		err = u.complete()
	}
	if err != nil {
		cancel(err)
		u.abort()
		return 0, context.Cause(ctx)
	}
	return u.size, nil
}

func (t *Target) encode(to io.Writer, options PutOptions, write func(io.Writer) error) error {
	if options.Raw {
		return write(to)
	}
	encrypted, err := age.Encrypt(to, t.recipient)
	if err != nil {
		return err
	}
	if options.Compress {
		err = writeCompressed(encrypted, write)
	} else {
		err = writeConcurrently(encrypted, write)
	}
	if err != nil {
		return err
	}
	return encrypted.Close()
}

// writeConcurrently lets the producer fill the next buffer while the previous one is encrypted.
func writeConcurrently(to io.Writer, write func(io.Writer) error) error {
	const size = 256 << 10
	r, w := io.Pipe()
	copied := make(chan error, 1)
	go func() {
		_, err := io.CopyBuffer(struct{ io.Writer }{to}, r, make([]byte, size))
		r.CloseWithError(err)
		copied <- err
	}()
	buffered := bufio.NewWriterSize(w, size)
	err := write(buffered)
	if err == nil {
		err = buffered.Flush()
	}
	w.CloseWithError(err)
	return cmp.Or(err, <-copied)
}

func writeCompressed(to io.Writer, write func(io.Writer) error) error {
	// With a concurrency of 2, blocks are compressed and encrypted while the next one is produced.
	compressed, err := zstd.NewWriter(to, zstd.WithEncoderConcurrency(2), zstd.WithWindowSize(2<<20))
	if err != nil {
		return err
	}
	if err := write(compressed); err != nil {
		compressed.Reset(io.Discard) // waits for the encoder's goroutines
		return err
	}
	return compressed.Close()
}

// partSize returns the size of all parts but the last, which Cloudflare R2 requires to be equal. It
// leaves room for an object that is three times as large as expected.
func partSize(sizeHint int64) int {
	return int(min(max(minPartSize, 3*sizeHint/maxParts+1), maxPartSize))
}

// upload is an io.Writer that sends full buffers as the parts of a multipart upload. An object that
// fits into one buffer is sent with a single request.
type upload struct {
	*Target
	ctx      context.Context
	cancel   context.CancelCauseFunc
	key      string
	partSize int

	id      string // empty until the first part is full
	buf     []byte
	free    chan []byte
	started int // number of parts
	size    int64
	sending sync.WaitGroup

	mu    sync.Mutex
	parts []minio.CompletePart
}

// Write implements io.Writer.
func (u *upload) Write(p []byte) (int, error) {
	total := len(p)
	for len(p) > 0 {
		if u.ctx.Err() != nil {
			return 0, context.Cause(u.ctx)
		}
		if len(u.buf) == u.partSize {
			if err := u.sendPart(); err != nil {
				u.cancel(err)
				return 0, err
			}
			u.buf = (<-u.free)[:0] // a canceled part also returns its buffer
			continue
		}
		n := min(len(p), u.partSize-len(u.buf))
		if cap(u.buf) < u.partSize && u.size+int64(n) > 64<<10 { // small objects do not need a full buffer
			u.buf = append(make([]byte, 0, u.partSize), u.buf...)
		}
		u.buf, p, u.size = append(u.buf, p[:n]...), p[n:], u.size+int64(n)
	}
	return total, nil
}

// sendPart starts to send the buffer in the background.
func (u *upload) sendPart() error {
	if u.started == maxParts {
		return &StorageError{Op: "upload " + u.key, Err: errors.New("the object is much larger than expected and exceeds the limit of 10,000 parts")}
	}
	if u.id == "" {
		err := u.retry(u.ctx, u.timeout, "upload", u.key, func() (err error) {
			u.id, err = u.client.NewMultipartUpload(u.ctx, u.bucket(), u.object(u.key), minio.PutObjectOptions{})
			return err
		})
		if err != nil {
			return err
		}
	}
	u.started++
	number, data := u.started, u.buf
	u.sending.Go(func() {
		defer func() { u.free <- data }()
		if err := u.putPart(number, data); err != nil {
			u.cancel(err)
		}
	})
	return nil
}

func (u *upload) putPart(number int, data []byte) error {
	options := minio.PutObjectPartOptions{Md5Base64: contentMD5(data), DisableContentSha256: true}
	return u.retry(u.ctx, u.timeout, "upload", u.key, func() error {
		part, err := u.client.PutObjectPart(u.ctx, u.bucket(), u.object(u.key), u.id, number, bytes.NewReader(data), int64(len(data)), options)
		if err == nil {
			u.mu.Lock()
			defer u.mu.Unlock()
			u.parts = append(u.parts, minio.CompletePart{PartNumber: number, ETag: part.ETag})
		}
		return err
	})
}

func (u *upload) complete() error {
	if u.id == "" {
		return u.putBytes(u.ctx, u.key, u.buf)
	}
	if err := u.sendPart(); err != nil {
		return err
	}
	u.sending.Wait()
	if u.ctx.Err() != nil {
		return context.Cause(u.ctx)
	}
	slices.SortFunc(u.parts, func(a, b minio.CompletePart) int { return a.PartNumber - b.PartNumber })
	err := u.retry(u.ctx, u.timeout, "upload", u.key, func() error {
		_, err := u.client.CompleteMultipartUpload(u.ctx, u.bucket(), u.object(u.key), u.id, u.parts, minio.PutObjectOptions{})
		return err
	})
	if errorCode(err) == "NoSuchUpload" { // an earlier attempt may have succeeded without a response
		if object, statErr := u.head(u.ctx, u.key, ""); statErr == nil && object.Size == u.size {
			return nil
		}
	}
	return err
}

// abort deletes the uploaded parts. If that fails, AbortUploads finds them later.
func (u *upload) abort() {
	u.sending.Wait()
	if u.id != "" {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(u.ctx), u.timeout/3)
		defer cancel()
		_ = u.client.AbortMultipartUpload(ctx, u.bucket(), u.object(u.key), u.id)
	}
}

// putBytes stores data without encrypting it.
func (t *Target) putBytes(ctx context.Context, key string, data []byte) error {
	sum, options := contentMD5(data), minio.PutObjectOptions{DisableContentSha256: true}
	return t.request(ctx, "upload", key, func() error {
		_, err := t.client.PutObject(ctx, t.bucket(), t.object(key), bytes.NewReader(data), int64(len(data)), sum, "", options)
		return err
	})
}

// contentMD5 returns the value of the Content-MD5 header, which buckets with object locks require.
func contentMD5(data []byte) string {
	sum := md5.Sum(data)
	return base64.StdEncoding.EncodeToString(sum[:])
}
