package pullrequests

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const dataRules = "previews: {host: \"{name}.{host}\", data: production}\n"

// withData runs a test whose previews ask for data. No branch has the commit of the ref "fork".
func withData(t *testing.T, test func(*testing.T, *harness)) {
	run(t, func(t *testing.T, h *harness) {
		h.setHead("infra", h.commit("main", files{"gitswarm.yaml": dataRules}))
		h.commit("fork", files{"shop/compose.yaml": webV2})
		h.InBranch = func(_ context.Context, _ swarm.Source, _ swarm.Credential, revision swarm.Revision) (bool, error) {
			return revision.Branch() != "fork", h.called("InBranch")
		}
		test(t, h)
	})
}

// dataOf applies a ref to pr-1, and describes the data that it gets, with the warnings or the error.
func (h *harness) dataOf(ref string, trusted bool) string {
	login, err := h.ApplyPreview(h.t.Context(), control.PreviewOrder{Name: "pr-1", Ref: ref, Source: "infra", Trusted: trusted}, "ana")
	record, _ := h.Store.View().PreviewRecord("infra", "pr-1")
	r := record.Request
	return fmt.Sprintf("%s from=%s untrusted=%v %v %v", r.Revision.Branch(), r.DataFrom, r.Untrusted, login.Warnings, err)
}

func wantParts(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("got %q, want %q in it", got, part)
		}
	}
}

func TestForkGetsNoDataAndNeitherDoesItsPreviewLater(t *testing.T) {
	withData(t, func(t *testing.T, h *harness) {
		wantParts(t, h.dataOf("fork", false), "fork from= untrusted=true", "gets no data", "<nil>")
		wantParts(t, h.dataOf("feature", true), "feature from= untrusted=true", "gitswarm preview rm pr-1", "<nil>")
	})
}

func TestForkIsRefusedInAPreviewWithData(t *testing.T) {
	withData(t, func(t *testing.T, h *harness) {
		wantParts(t, h.dataOf("feature", false), "feature from=infra untrusted=false", "<nil>")
		wantParts(t, h.dataOf("fork", false), "feature from=infra", "apply it under another name")

		seeded := []previewenv.Volume{{ID: "pr-1-shop/data", State: previewenv.Seeded}}
		h.propose(store.Command{UpdatePreview: &previewenv.Update{Source: "infra", Name: "pr-1", Volumes: seeded}})
		h.setHead("infra", h.commit("main", nil)) // the data outlasts the setting
		wantParts(t, h.dataOf("feature", false), "feature from= untrusted=false", "<nil>")
		wantParts(t, h.dataOf("fork", false), "feature from=", "apply it under another name")
	})
}

func TestCommitStaysTrustedAfterItsBranchHasMoved(t *testing.T) {
	withData(t, func(t *testing.T, h *harness) {
		wantParts(t, h.dataOf("fork", true), "fork from=infra", "<nil>")
		wantParts(t, h.dataOf("fork", false), "fork from=infra", "<nil>")
	})
}

func TestPreviewIsRefusedIfItsOriginOrDataIsUnknown(t *testing.T) {
	withData(t, func(t *testing.T, h *harness) {
		h.fail["InBranch"] = errInjected
		wantParts(t, h.dataOf("feature", false), " from= untrusted=false", errInjected.Error())

		h.propose(store.Command{PutSource: &swarm.Source{ID: "infra", Branch: "main", Environment: "staging"}})
		wantParts(t, h.dataOf("feature", true), " from= untrusted=false", "gitswarm.yaml", "which this cluster does not deploy")
	})
}

func TestPullRequestCannotAskForData(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.commit("feature", files{"gitswarm.yaml": dataRules, "shop/compose.yaml": webV2})
		wantParts(t, h.dataOf("feature", true), "feature from= untrusted=false", "<nil>")
	})
}

func TestRenamedVolumesAndChangedMasksOfACommit(t *testing.T) {
	masked := func(input string) []swarm.Service {
		return []swarm.Service{{Name: "db", Backup: &swarm.BackupPolicy{Mask: &swarm.MaskPolicy{Input: input}}}}
	}
	a := &applier{dataFrom: "infra", order: control.PreviewOrder{Name: "pr-1"}, deployed: map[swarm.StackName]*swarm.Stack{"shop": {Services: masked("a")}}}
	m := &member{Member: previewenv.Member{Stack: "shop"}, loaded: &compose.Loaded{Stack: swarm.Stack{
		Services: masked("a"), Volumes: []swarm.Volume{{Name: "db", Was: "pr-1-shop/old"}, {Name: "files", Was: "blog/files"}, {Name: "same"}},
	}}}
	equal(t, "former volumes", a.formerVolumes(m), map[string]swarm.VolumeID{"db": "shop/old", "files": "blog/files"})
	equal(t, "warnings for the same mask", len(a.maskWarnings(m)), 0)
	m.loaded.Stack.Services[0].Backup.Mask.File = "store/mask.sql"
	equal(t, "warnings for a mask whose file has moved", len(a.maskWarnings(m)), 0)
	for _, m.loaded.Stack.Services = range [][]swarm.Service{masked("b"), {{Name: "db"}}} {
		wantParts(t, fmt.Sprint(a.maskWarnings(m)), "differs from the deployed one, which the preview uses")
	}
}
