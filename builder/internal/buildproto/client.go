// Code generated from /internal/buildproto by `go test ./test/arch -run TestBuilderHas -update`. DO NOT EDIT.

package buildproto

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
)

const maxMessageBytes = 4 << 20

// Errors of Find and Run.
var (
	ErrMissing  = errors.New(Binary + " is not installed")
	ErrVersion  = errors.New(Binary + " does not match this version of gitswarm")
	ErrNoResult = errors.New(Binary + " exited without a result")
)

const remedy = "install the one from the same release in the same directory as gitswarm"

// Find returns the path of the builder next to the running executable, or else in PATH.
func Find() (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find %s: %w", Binary, err)
	}
	for _, name := range []string{filepath.Join(filepath.Dir(self), Binary), Binary} {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%w: %s", ErrMissing, remedy)
}

// Handler receives a builder's messages. Image is called concurrently, Step and Log in order.
type Handler struct {
	Image func(context.Context, ImageRequest) (Image, error)
	Step  func(Step)
	Log   func(Log)
}

// Run performs a build with a builder that the caller has started, and closes stdin. A failed build
// returns a *Failure. Cancelling ctx asks the builder to stop; the caller kills one that does not.
//
// The builder prunes its cache after it has reported, so the caller can use the result at once, but
// should let the process exit on its own.
func Run(ctx context.Context, stdin io.WriteCloser, stdout io.Reader, req Request, h Handler) (*Result, error) {
	var replies sync.WaitGroup
	defer replies.Wait()
	defer stdin.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { stdin.Close() })

	var mu sync.Mutex
	send := func(v any) {
		mu.Lock()
		defer mu.Unlock()
		_ = json.NewEncoder(stdin).Encode(v) // a builder that is gone shows as the end of its output
	}
	lines := bufio.NewScanner(stdout)
	lines.Buffer(nil, maxMessageBytes)
	for first := true; lines.Scan(); first = false {
		var m Message
		if err := json.Unmarshal(lines.Bytes(), &m); err != nil {
			return nil, fmt.Errorf("read from %s: %w", Binary, err)
		}
		switch {
		case ctx.Err() != nil: // keep reading, so that the builder can finish
		case first && m.Version != Version:
			return nil, versionError(m.Version)
		case first:
			send(req)
		case m.Image != nil:
			replies.Go(func() { send(h.reply(ctx, *m.Image)) })
		case m.Step != nil:
			h.Step(*m.Step)
		case m.Log != nil:
			h.Log(*m.Log)
		case m.Failure != nil:
			return nil, m.Failure
		case m.Result != nil:
			return m.Result, nil
		}
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return nil, errors.Join(ErrNoResult, lines.Err())
}

func (h Handler) reply(ctx context.Context, req ImageRequest) ImageReply {
	image, err := h.Image(ctx, req)
	if err != nil {
		return ImageReply{ID: req.ID, Error: err.Error()}
	}
	return ImageReply{ID: req.ID, Image: image}
}

// Check verifies that the builder at path starts and has this version of the protocol.
func Check(ctx context.Context, path string) error {
	output, err := exec.CommandContext(ctx, path).Output()
	if err != nil {
		return fmt.Errorf("run %s: %w", path, err)
	}
	var m Message
	if json.Unmarshal(output, &m) != nil || m.Version != Version {
		return versionError(m.Version)
	}
	return nil
}

func versionError(version int) error {
	return fmt.Errorf("%w (protocol %d, expected %d): %s", ErrVersion, version, Version, remedy)
}
