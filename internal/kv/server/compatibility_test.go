package server_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// txn returns a request for a transaction. Each operation is a verb, a key and optionally a value.
func txn(ops ...string) string {
	var encoded []string
	for _, op := range ops {
		parts := append(strings.SplitN(op, " ", 3), "")
		encoded = append(encoded, fmt.Sprintf(`{"KV":{"Verb":%q,"Key":%q,"Value":%q}}`, parts[0], parts[1], base64.StdEncoding.EncodeToString([]byte(parts[2]))))
	}
	return "PUT /v1/txn [" + strings.Join(encoded, ",") + "]"
}

// sets returns operations that write n keys under a prefix.
func sets(prefix string, n int) (ops []string) {
	for i := range n {
		ops = append(ops, fmt.Sprint("set ", prefix, i))
	}
	return ops
}

// After a restore, a client holds the index of a write that no longer exists. An index beyond the
// log is different: a follower may not have reached it yet.
func TestAWatchFromALostIndexReturnsSoonButDoesNotSpin(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.want(web, "PUT /v1/kv/a restored", 200, "true")
		c.report(web, swarm.TaskHealthy)
		lost := c.store.View().Index()
		for index, want := range map[uint64]time.Duration{lost: time.Second, lost + 1: time.Minute} {
			start := time.Now()
			c.want(web, fmt.Sprint("GET /v1/kv/a?raw&wait=1m&index=", index), 200, "restored")
			if took := time.Since(start); took < want || took > want+5*time.Second {
				t.Errorf("index %d at log index %d: the watch returned after %v, want %v", index, lost, took, want)
			}
		}
	})
}

// https://github.com/hashicorp/consul/pull/14599
func TestATransactionCanHave128Operations(t *testing.T) {
	withCluster(t, func(_ *testing.T, c *cluster) {
		c.want(web, txn(sets("a/", 128)...), 200, `"Key":"a/127"`)
		c.want(web, txn(sets("a/", 129)...), 413, "too many operations")
	})
}

// Terraform splits its state when it gets this error: https://github.com/hashicorp/terraform/pull/28838
func TestAnOversizedValueIsReportedAsTooLarge(t *testing.T) {
	withCluster(t, func(_ *testing.T, c *cluster) {
		value := strings.Repeat("x", swarm.MaxKVValueSize)
		c.want(web, txn("set state "+value), 200, `"Key":"state"`)
		c.want(web, txn("set state x"+value), 413, "too large")
		c.want(web, txn("set state "+value+value), 413, "too large")
	})
}

// https://github.com/hashicorp/consul/issues/348
func TestDeletingAMissingKeyWithCASSucceeds(t *testing.T) {
	withCluster(t, func(_ *testing.T, c *cluster) {
		c.want(web, "PUT /v1/kv/a", 200, "true")
		index := c.do(web, "GET /v1/kv/a").Header().Get("X-Consul-Index")
		c.want(web, "DELETE /v1/kv/a?cas=0", 200, "false")
		c.want(web, "DELETE /v1/kv/a?cas="+index, 200, "true")
		c.want(web, "DELETE /v1/kv/a?cas="+index, 200, "true")
	})
}

// https://github.com/hashicorp/consul/issues/9702
func TestServiceNamesAreCaseInsensitive(t *testing.T) {
	withCluster(t, func(_ *testing.T, c *cluster) {
		c.want(web, "GET /v1/health/service/WEB", 200, `"Service":"web"`)
		c.want(web, "GET /v1/catalog/service/Billing_API", 200, `"ServiceName":"billing_api"`)
	})
}
