package manager

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/previewenv"
)

func TestExtendedPreviewStaysRolledBack(t *testing.T) {
	s, none := newPreviewSite(t, fileSet{"shop/compose.yaml": web("1", "")}, "shop"), control.PreviewOrder{}
	s.deploy(fileSet{"shop/compose.yaml": web("2", "")}, none, "shop")
	s.deploy(fileSet{"shop/compose.yaml": web("3", "")}, none, "shop")
	_, err := s.manager.Rollback(t.Context(), "pr-1-shop", "", "ana")
	must(t, err)
	s.waitForImage("pr-1-shop", "2")

	until, err := s.runner.ExtendPreview(t.Context(), "", "pr-1", 30*time.Minute, "ana")
	must(t, err)
	preview := s.config.Store.View().PreviewEnvironments()[0]
	if state := preview.State(); state.Phase != previewenv.Failed || !preview.Stacks[0].Preview.Until.Equal(until) {
		t.Errorf("the preview is %s until %s, want failed until %s", state.Phase, preview.Stacks[0].Preview.Until, until)
	}
	s.deploy(nil, none, "shop")
}
