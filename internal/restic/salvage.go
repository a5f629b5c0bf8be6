package restic

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path"
	"strconv"
	"strings"
	"time"
)

// ErrDamaged means that the repository lacks a part of a snapshot, or that a part is corrupt.
var ErrDamaged = errors.New("the snapshot is damaged")

// Files is read access to a repository that does not go through restic's S3 client.
type Files interface {
	// Sizes returns the size of each file by its path in the repository.
	Sizes() map[string]int64
	// Read copies a part of a file to the writer.
	Read(ctx context.Context, name string, offset, length int64, to io.Writer) error
}

// RestoreFrom is like Restore, but reads the repository from files.
func (r Repository) RestoreFrom(ctx context.Context, files Files, snapshot, parent string) (dir string, err error) {
	err = r.serve(ctx, files, func(ctx context.Context, r Repository) (err error) {
		dir, err = r.Restore(ctx, snapshot, parent)
		return err
	})
	return dir, err
}

// Verify reads all of a snapshot from files, and returns ErrDamaged if restic cannot. Unlike a failed
// restore, that has no other cause: Verify writes nothing to disk, and returns an error of files as
// it is.
func (r Repository) Verify(ctx context.Context, files Files, snapshot string) error {
	return r.serve(ctx, files, func(ctx context.Context, r Repository) error {
		err := r.run(ctx, "", io.Discard, "dump", "--quiet", "--no-lock", "--no-cache", "--", snapshot, "/")
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && isDamage(exit.ExitCode()) {
			return fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		return err
	})
}

// isDamage excludes the exit codes of a crash and of a signal.
func isDamage(code int) bool {
	return code == exitFailed || code == exitNoRepository || code == exitNoKey
}

// serve calls use with a repository that reads files through restic's REST protocol, on the loopback
// interface. The first error of files cancels use.
func (r Repository) serve(ctx context.Context, files Files, use func(context.Context, Repository) error) error {
	if err := os.MkdirAll(r.Dir, 0o700); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(r.Dir, "tmp") // the cache of the current files does not apply
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	secret := "/" + rand.Text() + "/" // keeps out the host's other users
	server := &http.Server{Handler: http.StripPrefix(secret, restHandler{files, files.Sizes(), fail}), ReadHeaderTimeout: time.Minute}
	go server.Serve(listener) //nolint:errcheck // ends with Close
	defer server.Close()
	return use(ctx, Repository{URL: "rest:http://" + listener.Addr().String() + secret, Password: r.Password, Dir: dir})
}

// restHandler is the read-only part of version 2 of restic's REST protocol.
type restHandler struct {
	files Files
	sizes map[string]int64
	fail  context.CancelCauseFunc
}

// ServeHTTP implements http.Handler.
func (h restHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := r.URL.Path
	if id, ok := strings.CutPrefix(name, "data/"); ok && len(id) > 2 {
		name = "data/" + id[:2] + "/" + id
	}
	size, exists := h.sizes[name]
	switch {
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		w.WriteHeader(http.StatusForbidden)
	case strings.HasSuffix(name, "/"):
		h.list(w, name)
	case !exists:
		w.WriteHeader(http.StatusNotFound)
	default:
		h.read(w, r, name, size)
	}
}

func (h restHandler) list(w http.ResponseWriter, dir string) {
	type entry struct {
		Name string `json:"name"`
		Size int64  `json:"size"`
	}
	entries := []entry{}
	for name, size := range h.sizes {
		if strings.HasPrefix(name, dir) {
			entries = append(entries, entry{path.Base(name), size})
		}
	}
	w.Header().Set("Content-Type", "application/vnd.x.restic.rest.v2")
	_ = json.NewEncoder(w).Encode(entries) // restic repeats a request that breaks off
}

func (h restHandler) read(w http.ResponseWriter, r *http.Request, name string, size int64) {
	first, last := int64(0), size-1
	_, _ = fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &first, &last) // either may be absent
	if last >= size || first > last+1 {
		w.WriteHeader(http.StatusRequestedRangeNotSatisfiable)
		return
	}
	length := last - first + 1
	w.Header().Set("Content-Length", strconv.FormatInt(length, 10))
	if length < size {
		w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", first, last, size))
		w.WriteHeader(http.StatusPartialContent)
	}
	if r.Method == http.MethodHead {
		return
	}
	// A failed write cancels the request's context.
	if err := h.files.Read(r.Context(), name, first, length, w); err != nil && r.Context().Err() == nil {
		h.fail(err)
	}
}
