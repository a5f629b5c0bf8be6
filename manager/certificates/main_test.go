package certificates

import (
	"errors"
	"flag"
	"os"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/ramdisk"
)

// TestMain sets defaults that the command line can override. Tests with a CA mostly wait, so they
// all run at once. A random case simulates about a year; `make soak` runs more of them.
func TestMain(m *testing.M) {
	ramdisk.UseForTempFiles()
	var err error
	pebbleDir, err = os.MkdirTemp("", "pebble-")
	defer os.RemoveAll(pebbleDir)
	if err := errors.Join(err, flag.Set("test.parallel", "32"), flag.Set("rapid.checks", "20")); err != nil {
		panic(err)
	}
	m.Run()
}
