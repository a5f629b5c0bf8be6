// Command gitswarm-builder builds one image from a Dockerfile with BuildKit. The daemon starts it
// and talks to it as described in internal/buildproto. It does not pull images, limit resources or
// restrict the network: its parent does. See DESIGN.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/builder/internal/buildproto"
)

func main() {
	log.SetFlags(0)
	if _, err := unix.IoctlGetTermios(0, unix.TCGETS); err == nil || len(os.Args) > 1 {
		log.Fatal("gitswarm-builder is not meant to be run directly; install it in the same directory as gitswarm")
	}
	logrus.SetLevel(logrus.ErrorLevel)
	unix.Umask(0) // BuildKit creates the image's files in this process
	if err := serve(newParent(os.Stdin, os.Stdout)); err != nil {
		log.Fatal("gitswarm-builder: ", err)
	}
}

func serve(p *parent) error {
	p.send(buildproto.Message{Version: buildproto.Version})
	var req buildproto.Request
	if err := p.in.Decode(&req); errors.Is(err, io.EOF) {
		return nil // only a version check
	} else if err != nil {
		return fmt.Errorf("read the request: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		p.readReplies()
		cancel()
	}()

	b := &build{Request: req, images: newBaseImages(p), progress: newProgress(p)}
	result, err := b.run(ctx)
	failure := b.explain(err)
	// These failures can leave truncated files in cache mounts, or come from a damaged cache.
	discard := ctx.Err() == nil && failure != nil &&
		(failure.Code == buildproto.DiskFull || failure.Code == buildproto.Internal)
	p.send(buildproto.Message{Result: result, Failure: failure})
	return b.close(discard)
}
