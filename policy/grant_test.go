package policy

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestDataGrantNeedsAReceiver(t *testing.T) {
	for _, rule := range []string{seeding.MaskedData, seeding.UnmaskedData} {
		for receiver, valid := range map[string]bool{"previews": true, "staging": true, "": false, "*": false, "Staging": false} {
			err := CheckGrant(swarm.Grant{Stack: "shop", Service: "db", Rule: rule, Value: receiver})
			if (err == nil) != valid || err != nil && !strings.Contains(err.Error(), "`gitswarm policy grant shop/db "+rule+" previews`") {
				t.Errorf("%s for %q: %v", rule, receiver, err)
			}
		}
	}
}
