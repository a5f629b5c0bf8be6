package volumebackup

import (
	"testing"
	"testing/synctest"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/seeding"
)

func TestNewPreviewGetsItsDataWithoutWaitingForATick(t *testing.T) {
	inSeedable(t, masked(dumps()), seeding.MaskedData, func(c seedable) {
		c.open("pr-1", "git")
		c.wantData("pr-1", previewenv.Seeded, "", "masked 1")
		c.advance(restorePollInterval / 3)
		c.open("pr-2", "git")
		synctest.Wait()
		preview, _ := c.Store.View().PreviewEnvironment("git", "pr-2")
		if len(preview.Data.Volumes) == 0 {
			c.Error("the leader has not begun to load the preview's data")
		}
	})
}
