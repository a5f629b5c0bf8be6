package previews

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestSettingsPointAtThePreview(t *testing.T) {
	hosts := swarm.PreviewHosts{{Production: "shop.test", Preview: "pr-1.shop.test"}, {Production: "api.shop.test", Preview: "pr-1.api.shop.test"}}
	for value, want := range map[string]string{
		"https://api.shop.test/v1?from=https://shop.test": "https://pr-1.api.shop.test/v1?from=https://pr-1.shop.test",
		"wss://user:pass@API.shop.test:8443":              "wss://user:pass@pr-1.api.shop.test:8443",
		"shop.test, api.shop.test:443":                    "pr-1.shop.test, pr-1.api.shop.test:443",
		"https://pr-1.shop.test":                          "https://pr-1.shop.test",
		"https://myshop.test":                             "https://myshop.test",
		"orders@shop.test":                                "orders@shop.test",
		"shop.test is closed":                             "shop.test is closed",
	} {
		if got := rewriteSetting(value, hosts); got != want {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
}
