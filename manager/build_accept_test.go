package manager

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// siteWithAppliedTakeover has applied a move of the volume shop/pg to the stack keep, which awaits a build.
// Git still declares the volume in shop.
func siteWithAppliedTakeover(t *testing.T) *site {
	s := siteWithData(t)
	s.healthy("keep")
	s.applyApproved(map[string]string{
		"shop/compose.yaml":   web("1", ""),
		"keep/compose.yaml":   strings.Replace(volumeCalled("pg", "shop/pg"), "image: REGISTRY/web:1", "build: app", 1),
		"keep/app/Dockerfile": "FROM scratch\n",
	})
	s.pushAndSync(map[string]string{"README": "1"})
	s.until("the commit of shop waits", func(v *store.View) bool { r, _ := v.Stack("shop"); return r.Problem != nil })
	return s
}

func (s *site) applyApproved(files map[string]string) {
	s.Helper()
	_, err := s.apply(files, nil)
	if err != nil {
		_, plan, asks := strings.Cut(err.Error(), "--approve ")
		if asks {
			_, err = s.apply(files, func(r *control.ApplyRequest) { r.Approve = strings.Fields(plan)[0] })
		}
	}
	must(s.T, err)
}

// finishAppliedBuild completes the build of keep, and returns its record after the next sync.
func (s *site) finishAppliedBuild() swarm.StackRecord {
	s.Helper()
	s.storeBuild(s.record("keep"), "a")
	l := &leader{watches: s.manager.watches, commits: newAccepter(s.manager.renderer, s.manager.watches)}
	must(s.T, l.acceptBuilt(s.Context(), s.record("keep")))
	s.pushAndSync(map[string]string{"README": "2"})
	return s.record("keep")
}

func TestAppliedTakeoverIgnoresTheCommitThatWaits(t *testing.T) {
	s := siteWithAppliedTakeover(t)
	s.finishAppliedBuild()
	s.until("keep is released", func(*store.View) bool { return !s.record("keep").Held() })
	record := s.record("keep")
	if owner := s.config.Store.View().VolumeOwner("shop/pg"); owner != "keep" || record.Accepted.Revision.Branch() != manual.AppliedRef {
		t.Errorf("the volume belongs to %s, and keep has accepted %s", owner, record.Accepted.Revision)
	}
}

func TestApplyThatIsRefusedAfterItsBuildKeepsTheReason(t *testing.T) {
	s := siteWithAppliedTakeover(t)
	s.applyApproved(map[string]string{"shop/compose.yaml": volumeCalled("pg", "")})
	if r := s.finishAppliedBuild(); !manual.ApplyRefused(r) || !strings.Contains(r.Problem.Text, "still declares volume shop/pg") {
		t.Errorf("keep is at %s with problem %+v", r.Head.Revision, r.Problem)
	}
}
