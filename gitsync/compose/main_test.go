package compose_test

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/gitsync/compose/composetest"
	"github.com/gitswarm/gitswarm/internal/util/sandbox"
)

// TestMain is also the main of the child: the tests load in the process that
// they start from their own binary.
func TestMain(m *testing.M) {
	composetest.LoadIfAsked()
	if len(os.Args) > 3 && os.Args[1] == "landlock-probe" {
		probe(os.Args[2], os.Args[3])
		os.Exit(0)
	}
	if len(os.Args) > 1 && os.Args[1] == "busy" {
		sandbox.ExitOnCPULimit()
		for err := sandbox.LimitCPU(time.Millisecond); err == nil; { // a loop without end, as harmful files might cause
		}
	}
	if err := flag.Set("rapid.checks", "15"); err != nil { // a file is loaded about 50 times; `make soak` draws more
		panic(err)
	}
	os.Exit(m.Run())
}

// probe confines itself to a folder and says what it can still reach.
func probe(folder, outside string) {
	folder, err := sandbox.Enter(folder, 512<<20)
	if err != nil {
		fmt.Println("enter:", err)
		return
	}
	_, err = os.ReadFile(outside)
	fmt.Println("outside:", errors.Is(err, fs.ErrPermission))
	fmt.Println("inside:", os.WriteFile(folder+"/x", nil, 0o600))
}
