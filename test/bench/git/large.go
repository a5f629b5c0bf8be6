package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os/exec"
	"path/filepath"
	"strconv"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
)

const (
	branches = 20
	fileSize = 100_000
)

// largeRepository follows a repository that has one stack among many other files, and plans one-line branches.
func (s *site) largeRepository(ctx context.Context, out io.Writer, megabytes int) error {
	if err := s.fill(ctx, megabytes); err != nil {
		return err
	}
	clone := filepath.Join(s.host.Dir, "clone.git")
	git := func(args ...string) func() error {
		return func() error { _, err := s.host.Exec(ctx, append([]string{"git"}, args...)...); return err }
	}
	cloned, err := s.received(git("clone", "--quiet", "--bare", "--depth", "1", s.url, clone))
	if err != nil {
		return err
	}
	cloneSize := diskUse(clone)
	partial, err := s.received(func() error { return s.follow(ctx, "--path", "deploy") })
	if err != nil {
		return err
	}
	whole, err := s.received(func() error { return s.follow(ctx, "--path", ".") })
	if err != nil {
		return err
	}

	source, err := s.sourceOf(ctx, "shop")
	if err != nil {
		return err
	}
	plans := [][]string{{"plan", "--source", source}, {"plan", "--source", source, "--against", "main"}}
	var planned, fetched [2]stats.Samples // by plan
	for i := range branches {
		branch, kind := fmt.Sprint("change-", i), i%len(plans)
		if _, err := s.repo.Propose(branch, branch, map[string]string{"shop/compose.yaml": s.stack(i + 1)}); err != nil {
			return err
		}
		ours, err1 := s.received(func() error { return s.run(ctx, append(plans[kind], branch)...) })
		theirs, err2 := s.received(git("-C", clone, "fetch", "--quiet", "origin", branch))
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		planned[kind], fetched[kind] = append(planned[kind], ours/1e3), append(fetched[kind], theirs/1e3)
	}
	peak, err := s.procNumber("status", "VmHWM:")
	row := func(what string, ours, theirs float64, goal string) {
		fmt.Fprintln(out, stats.Row(what, stats.Short(ours/1e6)+" MB", stats.Short(theirs/1e6)+" MB", fmt.Sprintf("%.3g×", ours/theirs), goal))
	}
	fmt.Fprintf(out, "\n| %d MB repository | gitswarm | git | ratio | goal |\n|---|---|---|---|---|\n", megabytes)
	row("first sync, against a shallow clone", whole, cloned, "")
	row("first sync with --path", partial, cloned, "< 0.05×")
	for i, what := range []string{"plan of a one-line branch, against git fetch", "the same with --against"} {
		fmt.Fprintln(out, stats.Row(what, planned[i].Text("kB"), fetched[i].Text("kB"), stats.Ratio(planned[i], fetched[i]), "≤ 2×"))
	}
	row(fmt.Sprintf("cache after %d branches", branches), diskUse(filepath.Join(filepath.Dir(s.host.State()), "git")), cloneSize, "< 1.5×")
	fmt.Fprintln(out, stats.Row("daemon's peak RSS", stats.Short(peak*1024/1e6)+" MB", "", "", "< 300 MB"))
	return err
}

// fill pushes random files, a stack for a source with a path, and one for a source without.
func (s *site) fill(ctx context.Context, megabytes int) error {
	var err error
	for _, setting := range [][]string{
		{s.repo.Bare, "uploadpack.allowFilter", "true"}, {s.repo.Bare, "uploadpack.allowAnySHA1InWant", "true"},
		{s.repo.Work, "core.compression", "0"}, {s.repo.Work, "pack.window", "0"}, {s.repo.Work, "gc.auto", "0"}, // random files only get slower
	} {
		err = errors.Join(err, exec.CommandContext(ctx, "git", "-C", setting[0], "config", setting[1], setting[2]).Run())
	}
	data := make([]byte, fileSize)
	for i := 0; i < megabytes*1e6/fileSize && err == nil; i++ {
		_, _ = rand.Read(data) // never fails
		err = s.repo.Write(map[string]string{fmt.Sprintf("assets/%d/%d", i/100, i): string(data)})
	}
	err = errors.Join(err, s.repo.Write(map[string]string{
		"deploy/gitswarm.yaml": "environments: {production: {stacks: [{path: blog}]}}\n", "deploy/blog/compose.yaml": s.stack(0),
		"gitswarm.yaml": "environments: {production: {stacks: [{path: shop}]}}\n", "shop/compose.yaml": s.stack(0),
	}))
	if err == nil {
		_, err = s.repo.Push("add everything")
	}
	return err
}

// received returns how many bytes the host receives during some work.
func (s *site) received(work func() error) (float64, error) {
	before, err := s.procNumber("net/dev", "eth0:")
	if err != nil {
		return 0, err
	}
	if err := work(); err != nil {
		return 0, err
	}
	after, err := s.procNumber("net/dev", "eth0:")
	return after - before, err
}

func (s *site) procNumber(file, label string) (float64, error) {
	fields, err := s.procFields(file, label)
	if err != nil {
		return 0, err
	}
	return strconv.ParseFloat(fields[0], 64)
}

func (s *site) sourceOf(ctx context.Context, stack string) (string, error) {
	text, err := lab.Typed(ctx)(s.host, "status", stack, "-o", "json")
	if err != nil {
		return "", err
	}
	var shown struct{ Source string }
	err = json.Unmarshal([]byte(text), &shown)
	return shown.Source, err
}

func diskUse(dir string) (bytes float64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error { // a file that is gone takes no space
		if err == nil && info.Mode().IsRegular() {
			bytes += float64(info.Size())
		}
		return nil
	})
	return bytes
}
