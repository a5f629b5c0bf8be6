package gitrepo

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os/exec"
)

// Objects reads a repository's objects. It implements gitsync.ObjectReader.
type Objects struct{ sizes, contents batch }

// Objects starts a reader, which must be closed.
func (r *Repository) Objects(ctx context.Context) (*Objects, error) {
	o := &Objects{}
	if err := o.sizes.start(r.command(ctx, "cat-file", "--batch-check=%(objectsize)")); err != nil {
		return nil, err
	}
	if err := o.contents.start(r.command(ctx, "cat-file", "--batch=%(objectsize)")); err != nil {
		o.sizes.stop()
		return nil, err
	}
	return o, nil
}

// ObjectSize returns the size of an object in bytes.
func (o *Objects) ObjectSize(id string) (int64, error) { return o.sizes.request(id) }

// ReadObject returns the content of an object.
func (o *Objects) ReadObject(id string) ([]byte, error) {
	size, err := o.contents.request(id)
	if err != nil {
		return nil, err
	}
	data := make([]byte, size+1) // a newline follows
	_, err = io.ReadFull(o.contents.out, data)
	return data[:size], err
}

// Close ends the reader's processes.
func (o *Objects) Close() {
	o.sizes.stop()
	o.contents.stop()
}

// batch is a running git cat-file.
type batch struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Reader
}

func (b *batch) start(cmd *exec.Cmd) (err error) {
	if b.in, err = cmd.StdinPipe(); err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	b.cmd, b.out = cmd, bufio.NewReader(out)
	return cmd.Start()
}

func (b *batch) stop() {
	b.in.Close()
	b.cmd.Wait()
}

func (b *batch) request(id string) (size int64, err error) {
	if _, err := fmt.Fprintln(b.in, id); err != nil {
		return 0, fmt.Errorf("git cat-file: %w", err)
	}
	line, err := b.out.ReadString('\n')
	if err != nil {
		return 0, fmt.Errorf("git cat-file: %w", err)
	}
	if _, err := fmt.Sscanf(line, "%d\n", &size); err != nil {
		return 0, fmt.Errorf("git cat-file: %q", line)
	}
	return size, nil
}
