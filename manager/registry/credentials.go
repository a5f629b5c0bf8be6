package registry

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/dockerconfig"
)

// credentials are those of a docker config.json.
type credentials struct {
	file string
	log  *slog.Logger

	mu     sync.Mutex
	config *dockerconfig.File // nil if there is none
	seen   stamp
}

// stamp tells versions of a file apart; the zero stamp is a missing file.
type stamp struct {
	size int64
	at   time.Time
}

func loadCredentials(file string, log *slog.Logger) (*credentials, error) {
	c := &credentials{file: file, log: log}
	if file == "" {
		return c, nil
	}
	c.seen = stampOf(file)
	config, err := dockerconfig.Read(file)
	if errors.Is(err, fs.ErrNotExist) {
		log.Warn("registry credentials not found", "file", file)
		return c, nil
	}
	c.config = config
	return c, err
}

func stampOf(file string) stamp {
	info, err := os.Stat(file)
	if err != nil {
		return stamp{}
	}
	return stamp{size: info.Size(), at: info.ModTime()}
}

// changed reports whether the file is another one than was read.
func (c *credentials) changed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.file != "" && stampOf(c.file) != c.seen
}

// reload reads the file again. What cannot be read leaves what was known.
func (c *credentials) reload() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen = stampOf(c.file)
	config, err := dockerconfig.Read(c.file)
	if err != nil {
		c.log.Warn("cannot read registry credentials", "file", c.file, "err", err)
		return
	}
	c.config = config
}

// current returns the file's present content, or nil.
func (c *credentials) current() *dockerconfig.File {
	if c.changed() {
		c.reload()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.config
}

// find returns the credential of a repository; it is empty if there is none.
func (c *credentials) find(ctx context.Context, repository string) dockerconfig.Credential {
	found, err := c.current().Lookup(ctx, repository)
	if err != nil { // the image may be public
		c.log.Warn("credential helper failed", "repository", repository, "err", err)
	}
	return found
}

// helperFailure returns why the credential helper of a registry gave nothing, or nil.
func (c *credentials) helperFailure(registry string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.config.HelperFailure(registry)
}
