package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	bytesPerSecond = 10e6
	chunkBytes     = 4 << 10 // what a buffered logger writes at once
)

// pace is how a writer fared.
type pace struct{ took, writing, longest time.Duration }

// writeLog writes size bytes of lines at bytesPerSecond, or as fast as w takes them.
func writeLog(ctx context.Context, w io.Writer, size int, appendLine func([]byte) []byte) (p pace, err error) {
	start := time.Now()
	var chunk []byte
	for written := 0; written < size; written += len(chunk) {
		for chunk = chunk[:0]; len(chunk) < chunkBytes; {
			chunk = appendLine(chunk)
		}
		due := start.Add(time.Duration(float64(written) / bytesPerSecond * float64(time.Second)))
		if early := time.Until(due); early > time.Millisecond {
			if err := sleep.For(ctx, early); err != nil {
				return p, err
			}
		}
		before := time.Now()
		if _, err := w.Write(chunk); err != nil {
			return p, err
		}
		p.writing, p.longest = p.writing+time.Since(before), max(p.longest, time.Since(before))
	}
	p.took = time.Since(start)
	return p, nil
}

// appendNoise appends a line that hardly compresses.
func appendNoise(line []byte) []byte {
	var noise [96]byte
	for i := range noise {
		noise[i] = byte(rand.Uint32())
	}
	return append(base64.StdEncoding.AppendEncode(line, noise[:]), '\n')
}

// measureNoisyService gives the archive a file system with 64 MiB more than it must leave free.
func (c *cluster) measureNoisyService(ctx context.Context, out io.Writer) error {
	const room = 64 << 20
	h := c.Hosts[0]
	archive := filepath.Join(h.Dir, "data", "logs")
	if _, err := h.Exec(ctx, "sh", "-c", fmt.Sprintf("mkdir -p %s && mount -t tmpfs -o size=%d none %[1]s", archive, 3<<30+room)); err != nil {
		return err
	}
	if err := c.start(ctx, "noisy", "quiet"); err != nil {
		return err
	}
	quiet, err := c.run(ctx, "logs", "shop/quiet")
	for i := 0; i < 7 && err == nil; i++ { // until the first container is removed
		_, err = c.run(ctx, "restart", "shop/quiet", "--wait")
	}
	if err != nil {
		return err
	}
	pipe, err := stdout(h, "noisy")
	if err != nil {
		return err
	}
	defer pipe.Close()

	size, cpu := int(duration.Seconds()*bytesPerSecond), c.daemonCPU()
	p, err := writeLog(ctx, pipe, size, appendNoise)
	if err != nil {
		return err
	}
	cpu = c.daemonCPU() - cpu
	if _, err := c.run(ctx, "logs", "shop/noisy", "--tail", "1"); err != nil { // waits until the rotated files are archived
		return err
	}
	var used float64
	err = lab.Poll(ctx, time.Minute, "the archive fits its room", func() bool {
		usage, _ := h.Exec(ctx, "du", "-sb", archive) // fails if a file is evicted meanwhile
		_, err := fmt.Sscan(usage, &used)
		return err == nil && used <= room
	})
	if err != nil {
		return err
	}
	if after, err := c.run(ctx, "logs", "shop/quiet"); err != nil || quiet == "" || !strings.HasPrefix(after, quiet) {
		return errors.Join(fmt.Errorf("the quiet service had logged %q, and now has %q", quiet, after), err)
	}
	fmt.Fprintln(out, "| service that logs 10 MB/s | achieved | time in write | longest write | daemon's CPU | archive, with room for 67 MB |\n|---|---|---|---|---|---|")
	fmt.Fprintln(out, stats.Row(fmt.Sprintf("%d MB of random text", size/1e6), fmt.Sprintf("%.2f MB/s", float64(size)/1e6/p.took.Seconds()),
		fmt.Sprintf("%.1f%%", 100*p.writing.Seconds()/p.took.Seconds()), p.longest.Round(100*time.Microsecond).String(),
		fmt.Sprintf("%.0f%% of a core", 100*cpu.Seconds()/p.took.Seconds()), fmt.Sprintf("%.0f MB", used/1e6)))
	return nil
}
