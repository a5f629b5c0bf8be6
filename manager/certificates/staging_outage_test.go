package certificates

import (
	"net/http"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/acme"
)

func TestStagingOutageDoesNotBlockCertificates(t *testing.T) {
	t.Parallel()
	for name, outage := range map[string]func(*cluster, *caProxy){
		"unreachable": func(c *cluster, _ *caProxy) {
			refusing, release, err := acme.Reserve("127.0.0.1:0")
			if err != nil {
				c.Fatal(err)
			}
			c.Cleanup(release)
			c.authority.staging = "https://" + refusing + "/dir"
		},
		"Retry-After of one day": func(_ *cluster, staging *caProxy) {
			staging.rateLimit = func(string) (http.Header, string) { return http.Header{"Retry-After": {"86400"}}, "service busy" }
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 1, "shop.example.org")
			_, staging, root := c.withPebble()
			outage(c, staging)
			c.startAll(1)
			c.awaitSigned("shop.example.org", root)
		})
	}
}
