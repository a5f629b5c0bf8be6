package differential

// decisions are the intended differences from both references. Each has a section of the same name
// in docs/internals/differential-testing.md.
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
