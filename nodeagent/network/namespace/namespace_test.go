package namespace

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

func TestEnterPreservesCallerNamespace(t *testing.T) {
	privileges.Require(t, privileges.Namespaces)
	var other *os.File
	if err := OnThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		other, _, err = Own()
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer other.Close()

	current := func() string {
		name, err := os.Readlink("/proc/thread-self/ns/net")
		if err != nil {
			t.Error(err)
		}
		return name
	}
	original, inside := current(), ""
	path := fmt.Sprintf("/proc/self/fd/%d", other.Fd())
	if err := Enter(path, func() error { inside = current(); return nil }); err != nil {
		t.Fatal(err)
	}
	if inside == original || current() != original {
		t.Errorf("namespace was %s before Enter, %s inside and %s after", original, inside, current())
	}
	if !Is(path) || Is("/proc/self/exe") {
		t.Error("Is does not distinguish a namespace from a regular file")
	}
}
