package routes

import (
	"reflect"
	"strings"
	"testing"
)

func TestParseTraefikV2AndV3Rules(t *testing.T) {
	for _, tt := range []struct{ rule, want string }{
		{"Host(`a.example.org`)", "Host(`a.example.org`)"},
		{`host("A.Example.org.")`, "Host(`a.example.org`)"},
		{"HostHeader(`a.example.org`)", "Host(`a.example.org`)"},
		{"Host(`a.example.org`, `b.example.org`)", "Host(`a.example.org`) || Host(`b.example.org`)"},
		{"Host(`a.example.org`) || Host(`b.example.org`) && PathPrefix(`/x`)", "Host(`a.example.org`) || Host(`b.example.org`) && PathPrefix(`/x`)"},
		{"(Host(`a.example.org`) || Host(`b.example.org`)) && PathPrefix(`/x`)", "(Host(`a.example.org`) || Host(`b.example.org`)) && PathPrefix(`/x`)"},
		{"PathPrefix(`/`) && !Host(`a.example.org`)", "PathPrefix(`/`) && !Host(`a.example.org`)"},
		{"!(Host(`a.example.org`) && Path(`/x`))", "!(Host(`a.example.org`) && Path(`/x`))"},
		{"Host(`*`)", "PathPrefix(`/`)"},
		{"Host(`*.example.org`)", "Host(`*.example.org`)"},
		{"HostRegexp(`^[a-z]{2,3}\\.example\\.org$`)", "HostRegexp(`^[a-z]{2,3}\\.example\\.org$`)"},
		{"HostRegexp(`^\\p{Greek}+$`)", "HostRegexp(`^\\p{Greek}+$`)"},
		{"HostRegexp(`{tenant:[a-z]{2}}.example.org`, `example.org`)", "HostRegexp(`(?i)^(?:[a-z]{2})\\.example\\.org$`) || HostRegexp(`(?i)^example\\.org$`)"},
		{"Host(`a.org`, `a.org`) && Path(`/a`)", "Host(`a.org`) && Path(`/a`)"},
		{"HostRegexp(`{a:x{I}|y{b:}}.org`)", "HostRegexp(`(?i)^(?:x\\{I\\}|y\\{b:\\})\\.org$`)"},
		{"HostRegexp(`{tenant}.example.org`)", "HostRegexp(`(?i)^(?:[^.]+)\\.example\\.org$`)"},
		{"Path(`/orders/{id:[0-9]+}`)", "PathRegexp(`^/orders/(?:[0-9]+)$`)"},
		{"PathPrefix(`/{language}/help`, `/api`)", "PathRegexp(`^/(?:[^/]+)/help`) || PathPrefix(`/api`)"},
		{"PathRegexp(`\\.php$`)", "PathRegexp(`\\.php$`)"},
		{"Method(`get`, `HEAD`)", "Method(`GET`) || Method(`HEAD`)"},
		{"Headers(`x-key`, `1`)", "Header(`X-Key`, `1`)"},
		{"HeadersRegexp(`A`, `1`, `B`, `2`)", "HeaderRegexp(`A`, `1`) && HeaderRegexp(`B`, `2`)"},
		{"Query(`page`, `1`)", "Query(`page`, `1`)"},
		{"Query(`page=1`, `sort=`)", "Query(`page`, `1`) && QueryRegexp(`sort`, `^`)"},
		{"Query(`debug`)", "Query(`debug`)"},
		{"QueryRegexp(`page`, `^[0-9]+$`)", "QueryRegexp(`page`, `^[0-9]+$`)"},
		{"ClientIP(`10.0.0.0/8`, `::1`)", "ClientIP(`10.0.0.0/8`) || ClientIP(`::1`)"},
	} {
		if got, err := (ruleParser{}).parse(tt.rule); err != nil || got.String() != tt.want {
			t.Errorf("%s\ngot  %s, %v\nwant %s", tt.rule, got, err, tt.want)
		}
	}
}

func TestInvalidRuleErrors(t *testing.T) {
	for rule, want := range map[string]string{
		"":                                                "is empty",
		"Host(``)":                                        "is a variable missing?",
		"Host()":                                          "without a value",
		"Host('a.example.org')":                           "not between '",
		"Host(a.example.org)":                             "stands in no `quotes`",
		"a.example.org":                                   "write it as Host(",
		"Host:a.example.org":                              `":a.example.org" is not understood`,
		"Host(`a.example.org`":                            "something is missing at its end",
		"Host(`a.example.org`) Path(`/`)":                 "\"Path(`/`)\" is not understood",
		"Host(`a.example.org`) & Path(`/`)":               "has &",
		"-Host(`a.example.org`)":                          "has -",
		"HostSNI(`*`)":                                    "has HostSNI(…), which rules do not know",
		"Host(`a.example.org,b.example.org`)":             "more than one name",
		"Host(`https://a.example.org`)":                   "is a URL",
		"Host(`a.example.org:8080`)":                      "has a port",
		"Host(`a.example.org/api`)":                       "has a path",
		"Host(`bücher.example.org`)":                      "begins with xn--",
		"HostRegexp(`*.example.org`)":                     "write Host(`*.example.org`)",
		"HostRegexp(`(`)":                                 "no regular expression: missing closing )",
		"HostRegexp(`{a:)|(}.org`)":                       "no regular expression",
		"Path(`{a:b`)":                                    "begins with /",
		"Path(`/{a:b`)":                                   "{ without }",
		"PathPrefix(`api`)":                               "begins with /",
		"Header(`A`)":                                     "a header's name and its value",
		"ClientIP(`office`)":                              "neither an address nor a range",
		"func() {}":                                       "write it as Host(",
		strings.Repeat("!", 40) + "Host(`a`)":             "nested deeper than 32",
		"Host(`" + strings.Repeat("a", 9000) + "`)":       "at most 8192 are read",
		"PathRegexp(`" + strings.Repeat("a", 1001) + "`)": "at most 1000 are read",
		strings.Repeat("(", 8000) + "Host(`a`)":           "something is missing at its end",
		strings.Repeat("Path(`/a`) && (", 300) + "Host(`a`)" + strings.Repeat(")", 300): "nested deeper than 32",
	} {
		if got, err := (ruleParser{}).parse(rule); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngot  %s, %v\nwant %s", truncate(rule), got, err, want)
		}
	}
}

// An invalid rule must block every request it could match. Otherwise another route for the host,
// possibly one without authentication, would serve them.
func TestInvalidRuleBlocksWidestMatch(t *testing.T) {
	for rule, want := range map[string]string{
		"Host(`a.org`) && PathPrefix(`/admin`) && Methods(`GET`)":                   "Host(`a.org`) && PathPrefix(`/admin`)",
		"Host(`a.org`) && (PathPrefix(`/admin`) || Country(`de`))":                  "Host(`a.org`)",
		"Host(`a.org`) && Path(`admin`) || Host(`b.org`) && !Country(`de`)":         "Host(`a.org`) || Host(`b.org`)",
		"!Path(`/a`) && Country(`de`) && (Host(`a.org`) && PathPrefix(`/b`, `/c`))": "!Path(`/a`) && Host(`a.org`) && (PathPrefix(`/b`) || PathPrefix(`/c`))",
		"Host(`a.org`) || Country(`de`)":                                            "",
		"Host(`a.org:8080`) && PathPrefix(`/admin`)":                                "",
		"Host('a.org')": "",
		"Host(`a.org`)" + strings.Repeat(" && Country(`de`)", 400):                      "Host(`a.org`)",
		strings.Repeat("Path(`/a`) && (", 300) + "Host(`a`)" + strings.Repeat(")", 300): "",
	} {
		if got, err := (ruleParser{}).parse(rule); err == nil || got.String() != want {
			t.Errorf("parse(%s) = %q, %v; want %q and an error", truncate(rule), got, err, want)
		}
	}
}

// FuzzRule checks that a parsed rule round-trips through String.
func FuzzRule(f *testing.F) {
	for _, rule := range []string{
		"Host(`a.example.org`, `b.example.org`) && !(PathPrefix(`/{x}`) || Path(`/y`, `/z`))", "HostRegexp(`{a:[a-z]{2}}.org`)",
		"Query(`a=`) || Query(`a`) || QueryRegexp(`a`, `b`)", `Headers("a", "\x60", "b", "2") || Method("GET") && ClientIP("::1")`,
	} {
		f.Add(rule, false)
		f.Add(rule, true)
	}
	f.Fuzz(func(t *testing.T, text string, v2 bool) {
		rule, err := ruleParser{v2: v2}.parse(text)
		if err != nil {
			return
		}
		reparsed, err := ruleParser{}.parse(rule.String())
		if err != nil && len(rule.String()) <= maxRule && len(text) < maxRegexp {
			t.Fatalf("%q formats as %q, which does not parse: %v", text, rule, err)
		}
		if err == nil && !reflect.DeepEqual(reparsed, rule) {
			t.Fatalf("%q formats as %q, which parses as %q\n%#v\n%#v", text, rule, reparsed, rule, reparsed)
		}
	})
}
