package e2e

import "testing"

func TestPreviewStartsWithMaskedDataAndNoOriginals(t *testing.T) {
	s := newPlantedShop(t, shopFiles(maskedBackup))
	s.grant()
	s.preview(0, "pr-1", map[string]string{"shop/mask.sql": "SELECT 'a pull request cannot change the mask';\n"})
	s.expectMasked("pr-1-shop")
	expect(t, "the migration's log", s.run(0, "logs", "pr-1-shop"), "found 10000")
	s.expectNoLeak("pr-1")
}
