package secrets

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/ramdisk"
)

func TestMain(m *testing.M) {
	ramdisk.UseForTempFiles()
	m.Run()
}
