package e2e

import (
	"strings"
	"testing"
)

func TestPreviewStartsWithMaskedDataAndNoOriginals(t *testing.T) {
	s := newPlantedShop(t, shopFiles(maskedBackup))
	s.grant()
	s.preview(0, "pr-1", map[string]string{"shop/mask.sql": "SELECT 'a pull request cannot change the mask';\n"})
	s.expectMasked("pr-1-shop")
	expect(t, "the migration's log", s.run(0, "logs", "pr-1-shop"), "found 10000")
	if log := s.host.Log(1 << 20); strings.Contains(log, "cannot observe") {
		t.Errorf("the application, which only has PostgreSQL's client, was taken for a server:\n%s", log)
	}
	s.expectNoLeak("pr-1")
}
