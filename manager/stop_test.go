package manager

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/status"
)

func TestStartOfAPausedStackWaitsForThePushedFix(t *testing.T) {
	s := siteBeforeMove(t, withDatabase("{}"))
	s.withAgentPaused(func() {
		text := withDatabaseKeys(wasShopVolume, "command: [a], ")
		s.beginMove(withDatabase(""), "db", strings.ReplaceAll(text, "monitor:", "failure_action: pause, monitor:"))
		s.crashes("db/db")
	})
	s.changesEnd(changelog.Failed)
	must(t, s.manager.SetStopped(t.Context(), "db", true, "ana"))
	s.databaseRunsIn("shop", "shop")
	fix := s.pushChange(map[string]string{"db/compose.yaml": withDatabase(wasShopVolume)})

	server := api.New(api.Config{View: func() api.View { return s.config.Store.View() }, Blobs: s.config.Blobs, Stacks: s.manager})
	response := httptest.NewRecorder()
	server.Handler().ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/v1/stacks/db/start", nil))
	var done control.Done
	if must(t, json.Unmarshal(response.Body.Bytes(), &done)); done.Change != fix.ID.String() {
		t.Fatalf("got %s, want change %s", response.Body, fix.ID)
	}
	s.wantGoalExitCode(status.Goal{Stack: "db", Change: done.Change, Accepted: true, IgnoreBuilds: true}, status.CodeHealthy)
}
