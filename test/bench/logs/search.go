package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
)

// searches lists each search as gitswarm and as grep take it.
var searches = []struct {
	ours   string
	theirs []string
}{
	{"connection refused", []string{"connection refused"}},
	{"(?i)Connection Refused", []string{"-i", "Connection Refused"}},
	{`status":50[34]|refused`, []string{"-E", `status":50[34]|refused`}},
}

// appendRequest appends a line like those of a web application. One in 50,000 is an error.
func appendRequest(line []byte) []byte {
	level, message, status := "info", "request completed", 200
	if rand.N(50_000) == 0 {
		level, message, status = "error", "dial db:5432: connection refused", 503
	}
	paths := []string{"products", "cart/items", "orders", "users", "search/results"}
	return fmt.Appendf(line, `{"time":%q,"level":%q,"msg":%q,"request_id":"%016x","path":"/api/%s/%d","status":%d,"ms":%d}`+"\n",
		time.Now().UTC().Format("2006-01-02T15:04:05.000Z"), level, message, rand.Uint64(), paths[rand.N(len(paths))], rand.N(100_000), status, rand.N(300))
}

func (c *cluster) measureSearch(ctx context.Context, out io.Writer) error {
	if err := c.start(ctx, "web"); err != nil {
		return err
	}
	var writers errgroup.Group
	for _, h := range c.Hosts {
		writers.Go(func() error {
			pipe, err := stdout(h, "web")
			if err != nil {
				return err
			}
			defer pipe.Close()
			_, err = writeLog(ctx, pipe, *size*1e6/len(c.Hosts), appendRequest)
			return err
		})
	}
	if err := writers.Wait(); err != nil {
		return err
	}
	// A query waits until the rotated files are archived, and reports if any was lost.
	if text, err := c.run(ctx, "logs", "shop", "--grep", "no such line"); err != nil || text != "" {
		return errors.Join(fmt.Errorf("the logs are incomplete: %s", text), err)
	}
	var files [][]string
	var all []string
	var stored int64
	for _, h := range c.Hosts {
		found, size := logFiles(h)
		files, all, stored = append(files, found), append(all, found...), stored+size
	}

	fmt.Fprintf(out, "| %d MB on %d nodes, stored as %d MB | gitswarm | zstdgrep | ratio | one zstdgrep per node | ratio | CPU time, gitswarm | CPU time, zstdgrep |\n",
		*size, len(c.Hosts), stored/1e6)
	fmt.Fprintln(out, "|---|---|---|---|---|---|---|---|")
	for _, search := range searches {
		sides := []func() (result, error){
			func() (result, error) { return c.search(ctx, search.ours) },
			func() (result, error) { return zstdgrep(ctx, search.theirs, all) },
			func() (result, error) { return zstdgrep(ctx, search.theirs, files...) },
		}
		wall, cpu, lines, err := compare(sides)
		if err != nil {
			return fmt.Errorf("search for %s: %w", search.ours, err)
		}
		fmt.Fprintln(out, stats.Row(fmt.Sprintf("`%s`, %d lines", strings.ReplaceAll(search.ours, "|", `\|`), lines), wall[0].Text("ms"),
			wall[1].Text("ms"), stats.Ratio(wall[0], wall[1]), wall[2].Text("ms"), stats.Ratio(wall[0], wall[2]), cpu[0].Text("ms"), cpu[1].Text("ms")))
	}
	fmt.Fprintln(out)
	return nil
}

// logFiles returns the files that hold a host's logs: the archive, and the file that is being written.
func logFiles(h *lab.Host) (files []string, size int64) {
	files, _ = filepath.Glob(filepath.Join(h.Dir, "data", "logs", "*.zst")) // the patterns are valid
	if live, _ := filepath.Glob(filepath.Join(h.Dir, "data", "tasks", "*", "log", "*.log")); len(live) > 0 {
		files = append(files, live[len(live)-1])
	}
	for _, file := range files {
		if info, err := os.Stat(file); err == nil {
			size += info.Size()
		}
	}
	return files, size
}

type result struct {
	lines int
	cpu   time.Duration
}

// compare runs the sides in turns, and checks that they find the same number of lines.
func compare(sides []func() (result, error)) (wall, cpu []stats.Samples, lines int, err error) {
	wall, cpu = make([]stats.Samples, len(sides)), make([]stats.Samples, len(sides))
	for turn := range *rounds * len(sides) {
		i, start := (turn+turn/len(sides))%len(sides), time.Now() // each round starts with another side
		r, err := sides[i]()
		if err != nil {
			return nil, nil, 0, err
		}
		wall[i].Add(time.Since(start))
		cpu[i].Add(r.cpu)
		if turn > 0 && r.lines != lines {
			return nil, nil, 0, fmt.Errorf("one side found %d lines, and another %d", lines, r.lines)
		}
		lines = r.lines
	}
	return wall, cpu, lines, nil
}

func (c *cluster) search(ctx context.Context, pattern string) (result, error) {
	before := c.daemonCPU()
	r, err := count(c.Hosts[0].Command(ctx, c.Bin, "logs", "shop", "--grep", pattern))
	r.cpu += c.daemonCPU() - before
	return r, err
}

// zstdgrep runs one process for each list of files, all at once.
func zstdgrep(ctx context.Context, args []string, files ...[]string) (sum result, err error) {
	results := make([]result, len(files))
	var group errgroup.Group
	for i := range files {
		group.Go(func() (err error) {
			cmd := exec.CommandContext(ctx, "zstdgrep", args...)
			cmd.Args, cmd.Env = append(cmd.Args, files[i]...), append(os.Environ(), "LC_ALL=C")
			results[i], err = count(cmd)
			if cmd.ProcessState != nil && cmd.ProcessState.ExitCode() == 1 { // a file has no match
				return nil
			}
			return err
		})
	}
	err = group.Wait()
	for _, r := range results {
		sum.lines, sum.cpu = sum.lines+r.lines, sum.cpu+r.cpu
	}
	return sum, err
}

func count(cmd *exec.Cmd) (result, error) {
	output, err := cmd.Output()
	if cmd.ProcessState == nil {
		return result{}, err
	}
	return result{strings.Count(string(output), "\n"), cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()}, err
}
