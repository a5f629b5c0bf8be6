//go:build workflows

package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"strings"

	"github.com/gitswarm/gitswarm/internal/testutil/acme"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

func (s settingsCluster) managersFollowListenAddress() {
	client := &http.Client{Transport: &http.Transport{DialContext: s.Dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	answers := func(h *lab.Host, port, want string, headers ...string) {
		s.t.Helper()
		s.until(h.Name+port+" answers "+want, func() bool {
			return strings.Contains(s.send(client, "GET", "https://"+h.Address+port+"/v1/version", "", headers...), want)
		})
	}
	for _, address := range []string{"2380", ":0", ":443", ":2377", ":23772", "m1:2380"} {
		s.on(s.manager, 1, "cluster", "set", "--api-listen", address)
	}
	var other net.Listener
	must(s.t, s.manager.Within(func() (err error) { other, err = net.Listen("tcp", ":2380"); return err }))
	defer other.Close()
	s.on(s.manager, 0, "cluster", "set", "--api-listen", ":2380")
	s.shows("cannot serve the remote API on :2380: bind: address already in use", "status")
	other.Close()
	answers(s.manager, ":2380", "401 Unauthorized")
	s.on(s.manager, 0, "node", "promote", s.Hosts[1].Name)
	answers(s.Hosts[1], ":2380", "401 Unauthorized")

	token := strings.TrimSpace(s.shell("gitswarm user add ana --role admin --expires 1d -q 2>/dev/null"))
	change := fmt.Sprintf(`{"apiListen": ":2390", "loginProxies": [%q]}`, lab.Outside)
	expect(s.t, "a change through the old port", s.send(client, "POST", "https://"+s.manager.Address+":2380/v1/cluster", change,
		"Authorization", "Bearer "+token, "Content-Type", "application/json"), "200 OK")
	for _, h := range s.Hosts[:2] {
		answers(h, ":2390", "200 OK", "X-Forwarded-User", "ana")
		answers(h, ":2380", "refused")
	}
	onManager := settingsCluster{s.cluster, s.manager, s.manager}
	onManager.push("runner", 1, "")
	s.shows("400|HTTPS server", "exec", "runner/web", "--", "/app", "get", "http://"+s.manager.Address+":2390") // not firewalled
	s.shows("listen address was set to :2390.*ana", "events")
	s.on(s.manager, 0, "cluster", "set", "--api-listen", "")
	answers(s.manager, ":2390", "refused")
}

func (s settingsCluster) viewerReadsNoPasswordInLogs() {
	s.on(s.manager, 0, "cluster", "set", "--api-listen", ":2380")
	defer s.on(s.manager, 0, "cluster", "set", "--api-listen", "")
	s.push("talker", 1, `environment: {DB_PASSWORD: "${DB_PASSWORD:?}", APP_VERSION: "${DB_PASSWORD}"}`) // the app logs its version
	for _, password := range []string{"planted-first-1", "planted-second-2"} {
		s.on(s.manager, 0, "var", "set", "talker", "DB_PASSWORD="+password)
		s.shows("started "+password, "logs", "talker/web")
		s.deployed("talker")
	}
	token := strings.TrimSpace(s.shell("gitswarm user add di --role viewer --expires 1d -q 2>/dev/null"))
	logs := s.shell(fmt.Sprintf("GITSWARM_HOST=https://%s:2380 GITSWARM_TOKEN=%s GITSWARM_CA_PIN=%s gitswarm logs talker/web",
		s.manager.Address, token, s.shows(`sha256:\w+`, "cluster", "inspect")[0]))
	if strings.Contains(logs, "planted") || strings.Count(logs, "started (encrypted)") < 2 {
		s.t.Errorf("want both passwords hidden, got:\n%s", logs)
	}
}

// useACME makes the cluster order certificates from a local CA, and returns that CA's root.
func (s settingsCluster) useACME() []byte {
	program, err := acme.Build(s.t.Context(), s.t.TempDir())
	must(s.t, err)
	var names *acme.DNSServer
	must(s.t, s.Within(func() (err error) { names, err = acme.ServeAt(lab.Outside+":53", s.worker.Address); return err }))
	s.t.Cleanup(func() { names.Close() })
	ca, err := acme.Start(s.t.Context(), acme.Config{
		Program: program, Dir: s.t.TempDir(), Address: lab.Outside + ":14000", HTTPPort: 80, DNSServer: lab.Outside + ":53", Within: s.Within,
	})
	must(s.t, err)
	s.t.Cleanup(func() { ca.Close() })
	file := filepath.Join(s.manager.Dir, "acme.pem")
	must(s.t, os.WriteFile(file, ca.Roots, 0o644))
	s.on(s.manager, 0, "cluster", "set", "--acme-url", ca.Directory, "--acme-root", file)
	root, err := ca.Root(s.t.Context())
	must(s.t, err)
	return root
}

const apiDomain = "gitswarm.example.org"

func (s settingsCluster) domainServesAPI() {
	must(s.t, s.SetDNSName(apiDomain, s.worker))
	root, roots := s.useACME(), x509.NewCertPool()
	roots.AppendCertsFromPEM(root)
	s.on(s.manager, 1, "cluster", "set", "--api-domain", "https://"+apiDomain)
	s.on(s.manager, 0, "cluster", "set", "--api-domain", strings.ToUpper(apiDomain)+".")
	jar, _ := cookiejar.New(nil)
	browser := &http.Client{Jar: jar, Transport: &http.Transport{
		ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return s.Dial(ctx, network, strings.Replace(address, apiDomain, s.worker.Address, 1))
		},
	}}
	s.until("the web UI has a trusted certificate", func() bool { return strings.HasPrefix(s.send(browser, "GET", "http://"+apiDomain, ""), "200") })

	s.push("site", 1, "x-gitswarm: {http: {host: site.test, port: 8080}}")
	s.deployed("site")
	expect(s.t, "a stack's domain", s.on(s.manager, 1, "cluster", "set", "--api-domain", "site.test"), "is a domain of site/web")
	s.on(s.manager, 0, "policy", "grant", "rival", "host-name")
	s.push("rival", 0, "x-gitswarm: {http: {host: "+apiDomain+", port: 8080}}")
	s.shows("the cluster serves its API and web UI there", "status", "rival")

	s.shows("(?m)--host https://"+apiDomain+" --token-file FILE$", "token", "user", "cy", "--role", "viewer", "--expires", "1d")
	token := strings.TrimSpace(s.shell("gitswarm user add bo --role operator --expires 1d -q 2>/dev/null"))
	file := filepath.Join(s.manager.Dir, "roots.pem")
	must(s.t, os.WriteFile(file, root, 0o644))
	remote := fmt.Sprintf("export SSL_CERT_FILE=%s GITSWARM_HOST=https://%s GITSWARM_TOKEN=%s; ", file, apiDomain, token)
	expect(s.t, "exec", s.shell(remote+"echo there and back | gitswarm exec -i site/web -- /app copy"), "there and back")
	expect(s.t, "a stream", s.shell(remote+"gitswarm logs site/web"), "web.1")
	hook := s.shows(`(?m)^https://`+apiDomain+`/\S+`, "source", "webhook", s.source())[0]
	if got := s.send(browser, "POST", hook, "{}"); !strings.HasPrefix(got, "20") {
		s.t.Errorf("webhook: %s", got)
	}
	s.browserLogsIn(browser, token)

	s.on(s.manager, 0, "cluster", "set", "--api-domain", "")
	s.until("the domain is gone", func() bool {
		return strings.Contains(s.send(browser, "GET", "http://"+apiDomain, ""), "No route matches")
	})
}

func (s settingsCluster) browserLogsIn(browser *http.Client, token string) {
	const site = "https://" + apiDomain
	s.on(s.manager, 0, "cluster", "set", "--login-proxies", "0.0.0.0/0")
	expect(s.t, "a login header on the domain", s.send(browser, "GET", site+"/v1/version", "", "X-Forwarded-User", "bo"), "401 Unauthorized")
	for origin, want := range map[string]string{site: "204 No Content", "https://site.test": "403 Forbidden"} {
		expect(s.t, "a login from "+origin, s.send(browser, "POST", site+"/login", `{"token":"`+token+`"}`, "Origin", origin, "Gitswarm-Page", "1"), want)
	}
	live, err := browser.Get(site + "/v1/live") // never ends, so the proxy must not buffer it
	must(s.t, err)
	defer live.Body.Close()
	if _, err := live.Body.Read(make([]byte, 1)); err != nil || live.StatusCode != http.StatusOK {
		s.t.Errorf("live updates: %s, %v", live.Status, err)
	}
}
