package runtime

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	goruntime "runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

var seedSizes = flag.String("seed-sizes", "", "sizes in MB of the databases that BenchmarkCopySeed copies, such as 500,5000")

// BenchmarkCopySeed pairs CopySeed with `cp -a --reflink=auto` on a PostgreSQL data directory; see test/bench/README.md.
// Both are timed until the files are copied, and until they are also flushed. The figures are medians.
func BenchmarkCopySeed(b *testing.B) {
	if *seedSizes == "" {
		b.Skip("needs -seed-sizes, and root")
	}
	for size := range strings.SplitSeq(*seedSizes, ",") {
		megabytes, err := strconv.Atoi(size)
		if err != nil {
			b.Fatal(err)
		}
		b.Run(size+"MB", func(b *testing.B) {
			database := postgresDirectory(b, megabytes)
			for _, fileSystem := range []string{"ext4", "xfs"} {
				b.Run(fileSystem, func(b *testing.B) { benchmarkCopySeed(b, database, mountLoop(b, fileSystem, 4*megabytes+4096)) })
			}
		})
	}
}

func benchmarkCopySeed(b *testing.B, database, dir string) {
	var logged copyLog
	store := &volumeStore{
		paths: paths{Config{Dir: dir}}, log: slog.New(&logged),
		list: func(context.Context) ([]Observed, error) { return nil, nil },
	}
	must := func(err error) {
		b.Helper()
		if err != nil {
			b.Fatal(err)
		}
	}
	staged := filepath.Join(dir, "volumes", string(swarm.Restore{Volume: "shop/data", ID: "1"}.StagedVolume()))
	must(os.MkdirAll(staged, 0o711))
	mustRun(b, exec.Command("cp", "-a", database, filepath.Join(staged, dataDir)))
	must(store.KeepSeed(b.Context(), "shop/data", "1", "seed-1"))
	seed, peer := filepath.Join(dir, "volumes", asideDir, "shop/data/seed-1", dataDir), filepath.Join(dir, "cp")

	samples := make(map[string][]float64)
	record := func(unit string, value float64) { samples[unit] = append(samples[unit], value) }
	for b.Loop() {
		began := time.Now()
		mustRun(b, exec.Command("cp", "-a", "--reflink=auto", seed, peer))
		cp := time.Since(began)
		must(syncFileSystem(dir))
		cpFlushed := time.Since(began)
		must(os.RemoveAll(peer))
		must(syncFileSystem(dir))

		var flushed time.Duration
		allocated, resident := measureMemory(b, func() {
			began := time.Now()
			must(store.CopySeed(b.Context(), "pr-1/data", "2", "shop/data", "seed-1"))
			flushed = time.Since(began)
		})
		if len(samples) == 0 {
			copied := filepath.Join(dir, "volumes", string(swarm.Restore{Volume: "pr-1/data", ID: "2"}.StagedVolume()), dataDir)
			mustRun(b, exec.Command("diff", "-rq", database, copied))
		}
		must(store.DiscardStaged(b.Context(), "pr-1/data", "2", swarm.VolumeStamp{}))
		must(syncFileSystem(dir))

		copied := flushed - logged.flush
		record("MB", float64(logged.bytes)/1e6)
		record("copy-ms", copied.Seconds()*1000)
		record("copy/cp", copied.Seconds()/cp.Seconds())
		record("flushed-ms", flushed.Seconds()*1000)
		record("flushed/cp+sync", flushed.Seconds()/cpFlushed.Seconds())
		record("allocated-MB", allocated/1e6)
		record("peak-RSS-MB", resident/1e6)
	}
	b.ReportMetric(0, "ns/op") // a round is mostly preparation
	for unit, values := range samples {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
	}
}

// copyLog is a log handler that keeps the figures of the last copy.
type copyLog struct {
	slog.Handler
	bytes int64
	flush time.Duration
}

func (*copyLog) Enabled(context.Context, slog.Level) bool { return true }

func (l *copyLog) Handle(_ context.Context, record slog.Record) error {
	for attr := range record.Attrs {
		switch attr.Key {
		case "bytes":
			l.bytes = attr.Value.Int64()
		case "flush":
			l.flush = attr.Value.Duration()
		}
	}
	return nil
}

// measureMemory returns the bytes that a function allocates, and the process's peak resident size while it runs.
func measureMemory(b *testing.B, run func()) (allocated, resident float64) {
	debug.FreeOSMemory()
	if err := os.WriteFile("/proc/self/clear_refs", []byte("5"), 0); err != nil { // resets VmHWM; see proc(5)
		b.Fatal(err)
	}
	var before, after goruntime.MemStats
	goruntime.ReadMemStats(&before)
	run()
	goruntime.ReadMemStats(&after)
	status, _ := os.ReadFile("/proc/self/status")
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	if _, err := fmt.Sscan(peak, &resident); err != nil {
		b.Fatalf("read the peak resident size: %v", err)
	}
	return float64(after.TotalAlloc - before.TotalAlloc), resident * 1024
}

// postgresDirectory returns the data directory of a stopped server that pgbench has filled.
func postgresDirectory(b *testing.B, megabytes int) string {
	const (
		nobody           = 65534
		emptySize, scale = 100, 15 // MB: with the write-ahead log, and for each unit of pgbench's scale
	)
	programs, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(programs) == 0 {
		b.Fatal("PostgreSQL is not installed: run `scripts/setup --pgbench`")
	}
	dir, err := os.MkdirTemp("", "seed") // only root can enter b.TempDir
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = os.RemoveAll(dir) })
	if err := os.Chown(dir, nobody, nobody); err != nil {
		b.Fatal(err)
	}
	data := filepath.Join(dir, "data")
	run := func(name string, args ...string) {
		cmd := exec.Command(filepath.Join(programs[len(programs)-1], name), args...)
		cmd.Dir, cmd.Env = dir, []string{"PGDATA=" + data, "PGHOST=" + dir, "PGUSER=postgres"}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		mustRun(b, cmd)
	}
	run("initdb", "--no-sync", "--username", "postgres")
	run("pg_ctl", "start", "--log", "log", "-o", "-c listen_addresses= -c fsync=off -c max_wal_size=80MB -k "+dir)
	defer run("pg_ctl", "stop")
	run("pgbench", "--initialize", "--quiet", "--scale", strconv.Itoa(max(1, (megabytes-emptySize)/scale)), "postgres")
	return data
}

// mountLoop mounts a new file system in a sparse file.
func mountLoop(b *testing.B, fileSystem string, megabytes int) string {
	image, dir := filepath.Join(b.TempDir(), "image"), b.TempDir()
	mustRun(b, exec.Command("truncate", "--size", fmt.Sprint(megabytes, "M"), image))
	mustRun(b, exec.Command("mkfs."+fileSystem, "-q", image))
	mustRun(b, exec.Command("mount", "-o", "loop", image, dir))
	b.Cleanup(func() { mustRun(b, exec.Command("umount", dir)) })
	return dir
}

func mustRun(b *testing.B, cmd *exec.Cmd) {
	b.Helper()
	if output, err := cmd.CombinedOutput(); err != nil {
		b.Fatalf("%s: %v\n%s", cmd, err, output)
	}
}
