//go:build data

package e2e

import (
	"strings"
	"testing"
)

func TestStagingIsRefreshedWithMaskedData(t *testing.T) {
	const environments = "environments:\n  production: {stacks: [{path: shop, name: shop}]}\n" +
		"  staging:\n    stacks: [{path: shop, name: shop-staging}]\n"
	files := shopFiles(maskedBackup)
	files["gitswarm.yaml"] = "environments: {production: {stacks: [{path: shop, name: shop}]}}\n"
	s := newPlantedShop(t, files)
	s.deploy(map[string]string{"gitswarm.yaml": environments})
	s.run(0, "source", "add", "--env", "staging", "--yes", "--wait")
	customers := func() string { return s.sql("shop-staging", "SELECT count(*) FROM customers") }
	statusHas := func(text string) bool {
		output, _ := s.try("status")
		return strings.Contains(output, text)
	}

	scheduled := map[string]string{"gitswarm.yaml": environments + "    data: {from: production, schedule: \"@every 1m\"}\n"}
	s.propose("refresh", scheduled)
	if plan, _ := s.try("plan", "refresh", "--env", "staging"); !strings.Contains(plan, "scheduled refresh") {
		t.Errorf("the plan does not show the refresh:\n%s", plan)
	}
	s.deploy(scheduled)
	s.until("status names the grant", func() bool { return statusHas("gitswarm policy grant shop masked-data staging") })
	s.run(0, "policy", "grant", "shop", "masked-data", "staging")
	s.until("the refresh has begun", func() bool { return strings.Contains(s.run(0, "events"), "by scheduled refresh") })
	s.run(0, "policy", "revoke", "shop", "masked-data", "staging") // so that it is the only one
	s.until("staging has the data", func() bool {
		output, _ := s.try("exec", "shop-staging/web", "--", "psql", "-Atc", "SELECT count(*) > 0 FROM customers")
		return output == "t"
	})
	s.expectMasked("shop-staging")

	s.until("the refresh can be undone", func() bool {
		_, exit := s.try("volume", "undo", "shop-staging")
		return exit == 0
	})
	if got := customers(); got != "0" {
		t.Errorf("staging has %s customers after the undo, want none", got)
	}

	s.run(0, "volume", "restore", "shop", "--env", "staging", "--from", "production", "--mask")
	s.expectMasked("shop-staging")
	s.until("no copy is being prepared", func() bool { return len(s.glob("volumes/.staged/*")) == 0 })
	s.expectOnlyProductionHasAddresses()
}
