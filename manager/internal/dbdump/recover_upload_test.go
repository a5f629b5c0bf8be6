//go:build data

package dbdump_test

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/continuous/upload"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/swarm"
)

// runUploadScript is an upload.Runner.
func (h *history) runUploadScript(ctx context.Context, script string, input io.Reader, output io.Writer) error {
	if input != nil { // package exec would wait for the end of any other reader
		read, write, err := os.Pipe()
		if err != nil {
			return err
		}
		defer read.Close()
		defer context.AfterFunc(ctx, func() { write.Close() })()
		go func(from io.Reader) {
			_, _ = io.Copy(write, from)
			write.Close()
		}(input)
		input = read
	}
	return h.source.run(ctx, swarm.ExecRequest{Args: append(dbdump.Continuous(), script)}, input, output)
}

// startUpload begins the window with the real uploader, and takes its base backup. The result waits until the window
// includes a time.
func (h *history) startUpload() (await func(time.Time)) {
	h.window.Server = continuous.Server{}
	uploader := upload.Uploader{Run: h.runUploadScript, Target: h.target, Window: h.window, Tick: 100 * time.Millisecond}
	reports, ended := make(chan continuous.Progress, 1000), make(chan error, 1)
	go func(u upload.Uploader) {
		ended <- u.Log(h.Context(), func(p continuous.Progress) error { reports <- p; return nil })
	}(uploader)
	next := func() (p continuous.Progress) {
		select {
		case p = <-reports:
		case err := <-ended:
			h.Fatalf("the upload ended: %v", err)
		}
		return p
	}
	h.window.Server, h.window.Bases = next().Server, []continuous.Base{{ID: "1"}}
	uploader.Window = h.window
	base, _, err := uploader.Base(h.Context(), 0)
	must(h.T, err)
	h.window.Bases = []continuous.Base{base}
	return func(at time.Time) {
		for h.window.Uploaded.Time.Before(at) {
			h.window.Uploaded = next().Uploaded
		}
	}
}

// Each recovery starts a timeline, and a window has no history files.
func TestUploadsOfARecoveredServerAreRecovered(t *testing.T) {
	h := newHistory(t, servers["postgres"], seaweed.StartForTest(t))
	h.source.client("ALTER SYSTEM SET restore_command = 'false'; ALTER SYSTEM SET hot_standby = off;")
	must(t, os.WriteFile(filepath.Join(h.source.dir, "data/recovery.signal"), nil, 0o600))
	h.source.restart()
	_, err := h.source.query("SELECT NOT pg_is_in_recovery()")
	must(t, err)

	await := h.startUpload()
	if h.window.Server.Timeline != 2 {
		t.Fatalf("the server has timeline %d", h.window.Server.Timeline)
	}
	middle := h.do(strings.Repeat(writes, 3)).Time.Add(-100 * time.Millisecond)
	await(h.do(switchSegment + writes).Time)
	for _, at := range []time.Time{h.window.Bases[0].End.Time, middle, h.window.Uploaded.Time} {
		h.wantRecovered(at)
	}
}
