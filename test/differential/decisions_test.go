package differential

import (
	"os"
	"strings"
	"testing"
)

// decisions are the intended differences from both references. Each has a row of the same name
// in README.md.
var decisions = []struct {
	name    string
	applies func(*trial, difference) bool
}{
	{"Client address and port headers", func(_ *trial, d difference) bool {
		return d.want == "" && oneOf(d.aspect, "request header x-real-ip", "request header x-forwarded-port")
	}},
	{"Untrusted forwarding headers", func(_ *trial, d difference) bool {
		return d.aspect == "request header x-forwarded-user" && d.got == ""
	}},
	{"No upgrade to h2c", func(_ *trial, d difference) bool {
		return d == difference{aspect: "request header upgrade", want: "[h2c]"}
	}},
	{"One retry of idempotent requests", func(t *trial, d difference) bool {
		return t.idempotent() && t.upstreamFault.losesRequest() && d.want == "failed, delivered 1" && len(t.deliveries) == 2
	}},
	{"Refused requests are retried", func(t *trial, d difference) bool {
		return t.upstreamFault.refuses() && d.got == "relayed, delivered 1"
	}},
	{"Truncation is always visible", func(_ *trial, d difference) bool {
		return d == difference{"outcome", "failed, delivered 1", "corrupted, delivered 1"}
	}},
	{"Request trailers are forwarded", func(t *trial, d difference) bool {
		return d.aspect == "request trailer x-checksum" && t.delivered().trailers.get("X-Checksum") == t.request.trailers.get("X-Checksum")
	}},
	{"Hop-by-hop headers of a 101 response", func(t *trial, d difference) bool {
		return t.tunnel != nil && d.aspect == "response header proxy-connection" && d.got == ""
	}},
	{"No headers are added to gRPC responses", func(t *trial, d difference) bool {
		return t.scenario == "gRPC" && d.got == "" &&
			(d.aspect == "response header date" && d.want == "now" || d.aspect == "response header content-length")
	}},
	{"Expect is forwarded", func(t *trial, d difference) bool {
		return t.client.version == h2 && t.scenario == "Expect" && d == difference{"request header expect", "[100-continue]", ""}
	}},
	{"Conflicting lengths in HTTP/2 are dropped", func(t *trial, d difference) bool {
		return t.upstream.version == h2 && t.response.defect.name == "conflicting lengths" && d.got == "relayed, delivered 1"
	}},
	{"Mixed line endings are rejected", func(t *trial, d difference) bool {
		return t.request.defect.name == "LF after one field" && d.got == "rejected, delivered 0"
	}},
	{"Response heads are repaired", func(t *trial, d difference) bool {
		return t.upstream.version == h11 && d.got == "relayed, delivered 1" &&
			oneOf(t.response.defect.name, "CR in value", "NUL in value", "empty name", "leading empty line")
	}},
}

func TestEveryDecisionIsDocumented(t *testing.T) {
	page, err := os.ReadFile("README.md")
	must(t, err)
	for _, d := range decisions {
		if !strings.Contains(string(page), "\n| "+d.name+" |") {
			t.Errorf("decision %q has no row in README.md", d.name)
		}
	}
}

// decisionFor returns the name of the decision that explains d, or "".
func decisionFor(t *trial, d difference) string {
	for _, decision := range decisions {
		if decision.applies(t, d) {
			return decision.name
		}
	}
	return ""
}
