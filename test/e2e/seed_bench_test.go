//go:build data

package e2e

import (
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
)

var seedMegabytes = flag.Int("seed-mb", 500, "size of the volume in BenchmarkSeededPreview")

// BenchmarkSeededPreview gives two previews a volume of files on a real daemon; see test/bench/README.md.
func BenchmarkSeededPreview(b *testing.B) {
	l, err := shared.Fork(io.Discard)
	must(b, err)
	b.Cleanup(func() { must(b, l.Close()) })
	daemon, err := l.StartDaemon(b.Context())
	must(b, err)
	process, err := procfs.NewProc(daemon.PID())
	must(b, err)
	run := func(command string) string {
		output, exit := l.Run(b.Context(), strings.Fields(command)...)
		if exit != 0 {
			b.Fatalf("gitswarm %s: exit %d\n%s", command, exit, output)
		}
		return output
	}
	glob := func(pattern string) []string {
		paths, _ := filepath.Glob(filepath.Join(l.Dir, "data/volumes", pattern)) // the patterns are valid
		return paths
	}
	var peak uint64
	sampleUntil := func(pattern string) {
		for deadline := time.Now().Add(10 * time.Minute); len(glob(pattern)) == 0; time.Sleep(5 * time.Millisecond) {
			status, err := process.NewStatus()
			must(b, err)
			if peak = max(peak, status.RssAnon); time.Now().After(deadline) {
				b.Fatalf("%s did not appear:\n%s", pattern, run("preview ls"))
			}
		}
	}

	repo, err := l.NewRepo("repo")
	must(b, err)
	must(b, repo.Write(map[string]string{"gitswarm.yaml": previewsData, "shop/compose.yaml": `volumes: {data: {}}
services: {web: {image: "` + l.Registry + `/app:v1", volumes: ["data:/data"], x-gitswarm: {backup: {keep: 1}}, ` + instant + "}}\n"}))
	_, err = repo.Push("Add the shop")
	must(b, err)
	run("init --branch main --yes --repo " + repo.Bare + " --address-pool " + addressPool(b))
	run("status --wait")
	uploads := filepath.Join(glob("shop/data/_data")[0], "uploads")
	writeRandomFiles(b, uploads, *seedMegabytes)
	run("volume backup shop/data")
	must(b, os.RemoveAll(uploads)) // to save disk space
	run("policy grant shop unmasked-data previews")

	run("preview apply --name pr-1 --ref main --stack shop")
	sampleUntil("*/shop/data/seed-*/_data")
	b.ReportMetric(float64(peak)/1e6, "prepare-RssAnon-MB")
	run("preview apply --name pr-1 --ref main --stack shop --wait")
	run("preview rm pr-1")
	for len(glob("pr-1-*/*")) > 0 {
		time.Sleep(50 * time.Millisecond)
	}

	timed := func(command ...string) time.Duration {
		began := time.Now()
		must(b, exec.Command(command[0], command[1:]...).Run())
		return time.Since(began)
	}
	peer := filepath.Join(l.Dir, "cp")
	timed("sync", "-f", l.Dir)
	copied := timed("cp", "-a", "--reflink=auto", glob("*/shop/data/seed-*/_data")[0], peer)
	b.ReportMetric(copied.Seconds(), "cp-s")
	b.ReportMetric((copied + timed("sync", "-f", peer)).Seconds(), "cp+sync-s")
	must(b, os.RemoveAll(peer))
	timed("sync", "-f", l.Dir)

	run("preview apply --name pr-2 --ref main --stack shop")
	peak = 0
	accepted := time.Now()
	sampleUntil(".incoming/*")
	b.ReportMetric(time.Since(accepted).Seconds(), "before-copy-s")
	sampleUntil("pr-2-shop/data/_data/uploads")
	b.ReportMetric(time.Since(accepted).Seconds(), "data-s")
	b.ReportMetric(float64(peak)/1e6, "copy-RssAnon-MB")
	b.ReportMetric(0, "ns/op")
}

// writeRandomFiles creates a directory with files of 1 MB that cannot be compressed.
func writeRandomFiles(b *testing.B, dir string, count int) {
	must(b, os.Mkdir(dir, 0o755))
	for i := range count {
		data, err := io.ReadAll(io.LimitReader(rand.Reader, 1e6))
		must(b, err)
		must(b, os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), data, 0o644))
	}
}
