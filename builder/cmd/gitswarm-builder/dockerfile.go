package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/gitswarm/gitswarm/builder/internal/buildproto"
)

const maxDockerfileBytes = 1 << 20

// dockerfile is a Dockerfile with the ignore file that applies to it.
type dockerfile struct {
	name       string // for messages
	text       []byte
	ignoreText []byte
	ignore     []string
}

func readDockerfile(req buildproto.Request) (d dockerfile, err error) {
	ignoreFiles := []string{".dockerignore"}
	if d.name, d.text = "dockerfile_inline", []byte(req.Inline); req.Inline == "" {
		d.name = cmp.Or(req.Dockerfile, "Dockerfile")
		if relative, err := filepath.Rel(req.Context, d.name); err == nil {
			d.name = relative
		}
		d.text, err = readInput(req.Context, d.name)
		if errors.Is(err, fs.ErrNotExist) && filepath.Base(d.name) == "Dockerfile" { // as Docker does
			d.text, err = readInput(req.Context, filepath.Join(filepath.Dir(d.name), "dockerfile"))
		}
		if err != nil {
			return d, fail(buildproto.BadInput, "cannot read %s: %v; check build.context and build.dockerfile", d.name, err)
		}
		ignoreFiles = []string{d.name + ".dockerignore", ".dockerignore"}
	}
	for _, name := range ignoreFiles {
		if err := d.readIgnoreFile(req.Context, name); err == nil {
			break
		} else if !errors.Is(err, fs.ErrNotExist) {
			return d, fail(buildproto.BadInput, "%s: %v", name, err)
		}
	}
	return d, d.checkFrontend(req.Args["BUILDKIT_SYNTAX"])
}

func (d *dockerfile) readIgnoreFile(context, name string) (err error) {
	if d.ignoreText, err = readInput(context, name); err != nil {
		return err
	}
	if d.ignore, err = ignorefile.ReadAll(bytes.NewReader(d.ignoreText)); err != nil {
		return err
	}
	_, err = patternmatcher.New(d.ignore)
	return err
}

// readInput reads a file whose name is relative to the context. Symbolic links cannot lead out of
// the directory that contains both, or a repository could read the node's files.
func readInput(context, name string) ([]byte, error) {
	for name = filepath.Clean(name); strings.HasPrefix(name, "../"); {
		context, name = filepath.Dir(context), name[len("../"):]
	}
	file, err := os.OpenInRoot(context, name)
	if err != nil {
		return nil, cmp.Or(errors.Unwrap(err), err) // without the node's path
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, maxDockerfileBytes+1))
	switch {
	case len(text) > maxDockerfileBytes:
		return nil, errors.New("the file is larger than 1 MiB")
	case bytes.HasPrefix(text, []byte("\xff\xfe")), bytes.HasPrefix(text, []byte("\xfe\xff")):
		return nil, errors.New("the file is UTF-16 and must be saved as UTF-8")
	}
	return text, cmp.Or(errors.Unwrap(err), err)
}

// checkFrontend accepts any version of Docker's frontend, also from a mirror. The built-in one
// replaces it.
func (d *dockerfile) checkFrontend(override string) error {
	image, _, location, _ := parser.DetectSyntax(d.text)
	if override != "" {
		image, location = override, nil
	}
	if image == "" || image == "dockerfile.v0" {
		return nil
	}
	if named, err := reference.ParseNormalizedNamed(image); err == nil {
		if strings.HasSuffix(strings.TrimSuffix(named.Name(), "-upstream"), "/docker/dockerfile") {
			return nil
		}
	}
	failure := &buildproto.Failure{Code: buildproto.BadInput, Message: fmt.Sprintf(
		"the frontend %q is not supported: use docker/dockerfile:1, or build this image elsewhere", image)}
	if len(location) > 0 {
		failure.File, failure.Line = d.name, location[0].Start.Line
	}
	return failure
}

// write saves the Dockerfile and its ignore file in a new directory, for the frontend. An ignore
// file that is never empty saves the frontend a transfer to look for another one.
func (d *dockerfile) write(dir string) error {
	return errors.Join(
		os.Mkdir(dir, 0o700),
		os.WriteFile(filepath.Join(dir, "Dockerfile"), d.text, 0o600),
		os.WriteFile(filepath.Join(dir, "Dockerfile.dockerignore"), append(d.ignoreText, '\n'), 0o600),
	)
}
