package e2e

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
)

// TestPreviewURLShowsWhyNothingServes follows a preview that has never been deployed, over HTTPS.
func TestPreviewURLShowsWhyNothingServes(t *testing.T) {
	const host = "pr-1.shop.example.org"
	w := withBuilder(t)
	addr := freeAddress(t)
	w.Daemon().Stop()
	_, err := w.StartDaemon(t.Context(), "--http-listen", freeAddress(t), "--https-listen", addr)
	must(t, err)
	w.wait(w.push(map[string]string{"gitswarm.yaml": "previews: {host: \"{name}.{host}\"}\n"}), 0)

	apply := func(want int, step string, port int, deadline string, flags ...string) string {
		w.propose("feature", map[string]string{
			"shop/Dockerfile": "FROM REGISTRY/base:1\nRUN " + step + "\n",
			"shop/compose.yaml": fmt.Sprintf("services: {web: {build: ., %s, x-gitswarm: {progress_deadline: %s, http: {host: shop.example.org, port: %d}}}}\n",
				instant, deadline, port),
		})
		return w.run(want, append([]string{"preview", "apply", "--name", "pr-1", "--ref", "feature"}, flags...)...)
	}
	client := &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{ServerName: host, InsecureSkipVerify: true},
	}}
	shows := func(password string, status int, text string) {
		t.Helper()
		w.until(fmt.Sprintf("the URL responds with %d and %q", status, text), func() bool {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+addr+"/", nil)
			must(t, err)
			req.Host = host
			req.Header.Set("Accept", "text/html")
			req.SetBasicAuth("preview", password)
			resp, err := client.Do(req)
			if err != nil {
				return false
			}
			defer resp.Body.Close()
			page, _ := io.ReadAll(resp.Body)
			if strings.Contains(string(page), "private-output") {
				t.Fatalf("the page has the build's output:\n%s", page)
			}
			certified := resp.TLS.PeerCertificates[0].VerifyHostname(host) == nil
			return certified && resp.StatusCode == status && strings.Contains(string(page), text)
		})
	}

	password := regexp.MustCompile(`with password (\S+)`).FindStringSubmatch(apply(0, "sleep 600", 8080, "2m"))[1]
	shows(password, http.StatusServiceUnavailable, "Preview pr-1 is building")
	shows("guess", http.StatusUnauthorized, "")

	apply(2, "echo private-output; false", 8080, "2m", "--wait")
	shows(password, http.StatusServiceUnavailable, "To see why, run <code>gitswarm logs --build pr-1-shop</code>")

	expect(t, "a wrong port", apply(2, "true", 9999, "15s", "--wait", "--timeout", "2m"), "is not listening on port 9999")
	shows(password, http.StatusServiceUnavailable, "To see why, run <code>gitswarm status pr-1-shop</code>")

	apply(0, "true", 8080, "2m", "--wait", "--timeout", "2m")
	shows(password, http.StatusOK, "")
}
