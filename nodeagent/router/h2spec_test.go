//go:build h2spec

package router

import (
	"encoding/xml"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

// h2specCases is the number of cases in the pinned version of h2spec.
const h2specCases = 145

// knownH2specFailures lists the cases that may fail. An entry that starts with "h2c " applies only
// without TLS.
var knownH2specFailures = []string{
	// The port also serves HTTP/1.1, so an invalid preface gets an HTTP/1.1 error response.
	"h2c http2/3.5 Sends invalid connection preface",
}

func TestH2specFindsOnlyKnownFailures(t *testing.T) {
	h := newHarness(t)
	h.table.Certificates = []Certificate{selfSignedCert(t)}
	// Responding before the request has ended would close the streams that h2spec needs open.
	h.addRoute("127.0.0.1", nil, startUpstream(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = io.WriteString(w, "from the upstream")
	}))
	// Most cases would also pass on the router's own error page.
	for _, url := range []string{"http://127.0.0.1/", "https://127.0.0.1/"} {
		if status, body := h.get(h.client(false), url); body != "from the upstream" {
			t.Fatalf("GET %s: %d %q", url, status, body)
		}
	}
	t.Run("TLS", func(t *testing.T) { checkH2spec(t, "TLS", runH2spec(t, h.secure, "--tls", "--insecure")) })
	t.Run("h2c", func(t *testing.T) { checkH2spec(t, "h2c", runH2spec(t, h.plain)) })
}

// h2specResult is a test case in h2spec's JUnit report.
type h2specResult struct {
	Section     string   `xml:"package,attr"`
	Description string   `xml:"classname,attr"`
	Problems    []string `xml:",any"` // failure, error and skipped elements
}

func runH2spec(t *testing.T, address string, flags ...string) []h2specResult {
	host, port, _ := net.SplitHostPort(address)
	file := filepath.Join(t.TempDir(), "report.xml")
	cmd := exec.CommandContext(t.Context(), "go", "-C", "../../test/conformance", "tool", "h2spec",
		"--host", host, "--port", port, "--junit-report", file)
	cmd.Args = append(cmd.Args, flags...)
	output, runErr := cmd.CombinedOutput() // known failures also cause an error
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatalf("h2spec wrote no report: %v\n%s", runErr, output)
	}
	var report struct {
		Results []h2specResult `xml:"testsuite>testcase"`
	}
	if err := xml.Unmarshal(data, &report); err != nil || len(report.Results) != h2specCases {
		t.Fatalf("the report has %d cases, want %d: %v\n%s", len(report.Results), h2specCases, err, output)
	}
	return report.Results
}

func checkH2spec(t *testing.T, transport string, results []h2specResult) {
	passed := 0
	for _, r := range results {
		name := r.Section + " " + r.Description
		switch {
		case len(r.Problems) == 0:
			passed++
		case slices.Contains(knownH2specFailures, name), slices.Contains(knownH2specFailures, transport+" "+name):
			t.Logf("known failure: %s", name)
		default:
			t.Errorf("%s: failed or skipped; expected frames, then the actual one: %q", name, r.Problems)
		}
	}
	t.Logf("%d of %d cases passed", passed, len(results))
}
