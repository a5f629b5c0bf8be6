//go:build data

package dbdump_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
)

func TestRecoveryOfLargeSegmentsOutsideTheDataDirectory(t *testing.T) {
	h := newHistory(t, servers["postgres"].with(largeSegments+" --waldir=/mnt/wal"), seaweed.StartForTest(t))
	await := h.startUpload()
	await(h.do(writes + switchSegment + writes).Time)
	h.wantRecovered(h.window.Uploaded.Time)
}

func TestRecoveryLoadsTheLibrariesThatItsLogNeeds(t *testing.T) {
	dir := t.TempDir()
	library := filepath.Join(dir, "custom_log.so")
	must(t, os.WriteFile(filepath.Join(dir, "xlocale.h"), nil, 0o644)) // conda-forge builds with a glibc that has it
	headers := filepath.Join((&container{t: t}).installed("postgres"), "include")
	build := exec.Command("cc", "-shared", "-fPIC", "-I", headers, "-I", headers+"/server", "-I", dir,
		fmt.Sprintf("-DLIBRARY=%q", library), "-o", library, "testdata/custom_log.c")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	bucket, plain := seaweed.StartForTest(t), servers["postgres 18 busybox"]
	inFiles := plain
	inFiles.init += fmt.Sprintf("ALTER SYSTEM SET shared_preload_libraries = '%s';", library)
	for name, s := range map[string]server{"command": plain.preloading(library), "files": inFiles} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(t, s, bucket)
			await := h.startUpload()
			await(h.do(fmt.Sprintf(`CREATE FUNCTION write_record() RETURNS void LANGUAGE c AS '%s';
				DO $$ BEGIN PERFORM write_record(); END $$;`, library) + writes).Time)
			must(t, h.recover(h.window.Uploaded.Time))
			if _, err := os.Stat(filepath.Join(h.idle.dir, strings.TrimPrefix(recoveredDir, "/mnt"), "acted")); err == nil {
				t.Error("a background worker ran during the recovery")
			}
			h.wantRows(h.window.Uploaded.Time)
		})
	}
}
