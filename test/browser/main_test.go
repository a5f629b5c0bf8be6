//go:build browser

package browser

import (
	"log"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

const isolatedEnv = "GITSWARM_TEST_ISOLATED"

// TestMain moves the tests into their own network namespace if it may. Chromium fails its open
// requests with ERR_NETWORK_CHANGED whenever any program adds or removes a link on the host.
func TestMain(m *testing.M) {
	lab.WipeIfAsked()
	if os.Getenv(isolatedEnv) == "" && exec.Command("unshare", "--net", "true").Run() == nil {
		args := []string{"env", isolatedEnv + "=1", "unshare", "--net", "sh", "-c", `ip link set lo up && exec "$@"`, "sh"}
		log.Fatal(syscall.Exec("/usr/bin/env", append(args, os.Args...), os.Environ()))
	}
	os.Exit(m.Run())
}
