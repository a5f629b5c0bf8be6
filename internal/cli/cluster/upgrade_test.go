package cluster

import (
	"net/http"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
)

func TestUpgradeWaitsForARestartedManagerThatIsStillStarting(t *testing.T) {
	for code, want := range map[string]bool{control.CodeJoining: true, control.CodeLocked: false} {
		if got := passing(&failure.Failure{Status: http.StatusConflict, Code: code}); got != want {
			t.Errorf("passing(%s) = %t, want %t", code, got, want)
		}
	}
}
