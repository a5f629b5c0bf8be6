package mixed

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

func TestPasses(t *testing.T) { t.Log("noise") }

func TestFails(t *testing.T) {
	t.Run("inner", func(t *testing.T) { t.Error("got 1, want 2\nthe output of a command") })
}

func TestLacksProgram(t *testing.T) {
	t.Log("noise")
	privileges.Require(t, privileges.Programs("no-such-program"))
}
