package e2e

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// grpcStack runs grpc-go's interop server with and without TLS. The server does not shut down
// gracefully, so calls survive an update only if the proxy lets them finish first.
const grpcStack = `x-server: &server
  image: %[1]s/interop:v1
  environment: {REVISION: "%[2]d-%[3]s"}
  healthcheck:
    test: [CMD, /busybox, nc, 127.0.0.1, "10000", -e, /busybox, "true"]
    start_period: 30s
    start_interval: 300ms
  deploy: {replicas: %[2]d, update_config: {order: %[3]s, monitor: 0s}}
services:
  h2c:
    <<: *server
    x-gitswarm: {http: {host: h2c.example.org, port: 10000/h2c, redirect: false}}
  tls:
    <<: *server
    command: [-use_tls, -tls_cert_file=/server1.pem, -tls_key_file=/server1.key]
    configs: [server1.pem, server1.key]
    x-gitswarm: {http: {host: tls.example.org, port: 10000/https, redirect: false}}
configs:
  server1.pem: {file: server1.pem}
  server1.key: {file: server1.key}
`

// TestGRPCInteropCasesPassThroughTheProxy runs grpc-go's interoperability test cases with TLS and
// h2c on either side of the proxy: first once, then continuously during two rolling updates.
func TestGRPCInteropCasesPassThroughTheProxy(t *testing.T) {
	g := newGRPCInterop(t)
	g.rollOut(1, "start-first")
	clients := g.waitForRoutes()
	for _, flags := range clients {
		g.startClient(flags...)()
	}
	for _, flags := range clients {
		stop := g.startClient(append(flags, "-repeat")...)
		defer stop()
	}
	g.rollOut(2, "start-first")
	g.rollOut(2, "stop-first")
}

// grpcInterop is a two-node cluster whose registry has the interop server.
type grpcInterop struct {
	*cluster
	dir string // the client, the server and the cluster's root certificate
}

func newGRPCInterop(t *testing.T) *grpcInterop {
	onHosts.take(t)
	g := &grpcInterop{cluster: &cluster{hosts: new(hosts), t: t}, dir: t.TempDir()}
	g.goCommand("build", "-ldflags=-s -w", "-o", g.dir, "./grpcclient", "google.golang.org/grpc/interop/server")
	busybox, err := exec.LookPath("busybox")
	must(t, err)
	g.Cluster, err = shared.NewCluster(2)
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			g.explain()
		}
		must(t, g.close())
	})
	must(t, g.startWith(1))
	must(t, g.PushProgram(filepath.Join(g.dir, "server"), "interop:v1", v1.Config{Entrypoint: []string{"/server"}}, busybox))
	testdata := g.goCommand("list", "-f", "{{.Dir}}", "google.golang.org/grpc/testdata")
	for _, name := range []string{"server1.pem", "server1.key"} {
		data, err := os.ReadFile(filepath.Join(testdata, name))
		must(t, err)
		must(t, g.repo.Write(map[string]string{"interop/" + name: string(data)}))
	}
	return g
}

// goCommand runs the go command in the module of the conformance suites.
func (g *grpcInterop) goCommand(args ...string) string {
	g.t.Helper()
	cmd := exec.CommandContext(g.t.Context(), "go", args...)
	cmd.Dir, cmd.Env, cmd.Stderr = "../conformance", append(os.Environ(), "CGO_ENABLED=0"), g.t.Output()
	output, err := cmd.Output()
	must(g.t, err)
	return strings.TrimSpace(string(output))
}

// rollOut replaces all replicas and waits until the new ones are healthy.
func (g *grpcInterop) rollOut(replicas int, order string) {
	g.t.Helper()
	must(g.t, g.repo.Write(map[string]string{"interop/compose.yaml": fmt.Sprintf(grpcStack, g.Registry, replicas, order)}))
	commit, err := g.repo.Push("interop: " + order)
	must(g.t, err)
	g.on(g.Hosts[0], 0, "status", "--wait", "--revision", commit, "--timeout", "3m")
}

// waitForRoutes waits until every node serves both services, and returns the flags of an h2c client
// and a TLS client for each service.
func (g *grpcInterop) waitForRoutes() (clients [][]string) {
	var root string
	g.until("the cluster has a root certificate", func() bool {
		var exit int
		root, exit = g.Hosts[0].Run(g.t.Context(), "cert", "root")
		return exit == 0
	})
	ca, roots := filepath.Join(g.dir, "root.pem"), x509.NewCertPool()
	must(g.t, os.WriteFile(ca, []byte(root), 0o600))
	roots.AppendCertsFromPEM([]byte(root))
	for _, name := range []string{"h2c.example.org", "tls.example.org"} {
		client := g.Client()
		client.Transport.(*http.Transport).TLSClientConfig = &tls.Config{ServerName: name, RootCAs: roots}
		for _, h := range g.Hosts { // a gRPC server answers other requests with 415
			g.waitHTTPStatus(h.Name+" serves "+name, http.StatusUnsupportedMediaType, client, "https://"+h.Address, name)
		}
		clients = append(clients,
			[]string{"-host", name, "-address", g.Hosts[0].Address + ":80"},
			[]string{"-host", name, "-address", g.Hosts[1].Address + ":443", "-ca", ca})
	}
	return clients
}

// startClient starts a client outside the cluster and waits for its first round of test cases. The
// returned function lets it finish and reports its result.
func (g *grpcInterop) startClient(flags ...string) (stop func()) {
	var log bytes.Buffer
	// The clients never pause, so they must not take CPU time from the daemons.
	cmd := exec.CommandContext(g.t.Context(), "nice", append([]string{filepath.Join(g.dir, "grpcclient")}, flags...)...)
	cmd.Stderr = &log
	stdin, err := cmd.StdinPipe()
	must(g.t, err)
	stdout, err := cmd.StdoutPipe()
	must(g.t, err)
	must(g.t, g.Within(cmd.Start))
	lines := bufio.NewScanner(stdout)
	lines.Scan()
	result := lines.Text()
	return func() {
		stdin.Close()
		rounds := 1
		for lines.Scan() {
			rounds++
		}
		if err := cmd.Wait(); err != nil {
			g.t.Errorf("grpcclient %s: %v; its log ends:\n%s", flags, err, log.Bytes()[max(0, log.Len()-3000):])
			return
		}
		g.t.Logf("grpcclient %s: %s in each of %d rounds", flags, result, rounds)
	}
}
