//go:build browser

package browser

import (
	"context"
	"flag"
	"log"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

const isolatedEnv = "GITSWARM_TEST_ISOLATED"

var download = flag.Bool("download", false, "cache the image that the tests on a real cluster need; their namespace has no internet access")

// TestMain moves the tests into their own network namespace if it may. Chromium fails its open
// requests with ERR_NETWORK_CHANGED whenever any program adds or removes a link on the host.
func TestMain(m *testing.M) {
	lab.WipeIfAsked()
	if flag.Parse(); *download {
		if err := lab.DownloadSoftware(context.Background(), "postgres"); err != nil {
			log.Fatal(err)
		}
	}
	if os.Getenv(isolatedEnv) == "" && exec.Command("unshare", "--net", "true").Run() == nil {
		args := []string{"env", isolatedEnv + "=1", "unshare", "--net", "sh", "-c", `ip link set lo up && exec "$@"`, "sh"}
		log.Fatal(syscall.Exec("/usr/bin/env", append(args, os.Args...), os.Environ()))
	}
	os.Exit(m.Run())
}
