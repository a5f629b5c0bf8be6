package none

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

func TestMain(m *testing.M) {
	privileges.RequireForPackage(privileges.Programs("no-such-program"))
	m.Run()
}
