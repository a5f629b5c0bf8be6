package differential

import (
	"bytes"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"text/template"
	"time"
)

type nginxProxy struct{ ports }

// dropConns has nothing to do: nginx closes a pooled connection as soon as the upstream does.
func (nginxProxy) dropConns(*lane) error { return nil }

// forNginx removes the features on which nginx 1.22 stalls: it takes a 1xx response for the
// final one, and with HTTP/2 clients it sends no 100 Continue and can hold back part of an upload.
func forNginx(e exchange) *exchange {
	e.interim = nil
	if e.client.version == h2 {
		e.waitsFor100, e.streamsUpload = false, false
	}
	return &e
}

func findNginx(t *testing.T) string {
	for _, name := range []string{"nginx", "/usr/sbin/nginx"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Fatal("nginx is not installed. Run scripts/setup --nginx.")
	return ""
}

func startNginx(t *testing.T, lanes []*lane, cert certificate) nginxProxy {
	p, dir := nginxProxy{freePorts(t)}, t.TempDir()
	for name, data := range map[string][]byte{"nginx.conf": p.config(t, lanes), "chain.pem": cert.chain, "key.pem": cert.key} {
		must(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
	}
	cmd := exec.Command(findNginx(t), "-p", dir, "-c", "nginx.conf")
	cmd.Stderr, cmd.SysProcAttr = t.Output(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	deadline := time.Now().Add(time.Minute)
	for _, address := range []string{p.plain, p.secure, p.h2c} {
		conn, err := net.Dial("tcp", address)
		for ; err != nil && time.Now().Before(deadline); conn, err = net.Dial("tcp", address) {
			time.Sleep(20 * time.Millisecond)
		}
		must(t, err)
		conn.Close()
	}
	return p
}

func (p nginxProxy) config(t *testing.T, lanes []*lane) []byte {
	var routes []map[string]any
	for _, l := range lanes {
		for _, upstream := range upstreamProtocols {
			pass := "proxy_pass " + upstream.scheme()
			if upstream.version == h2 {
				pass = "grpc_pass " + strings.Replace(upstream.scheme(), "http", "grpc", 1)
			}
			routes = append(routes, map[string]any{
				"Host": l.host(upstream), "Upstream": l.listener.Addr(), "Scheme": upstream.scheme(), "Pass": pass,
			})
		}
	}
	var text bytes.Buffer
	must(t, template.Must(template.ParseFiles("testdata/nginx.conf")).Execute(&text, map[string]any{
		"Plain": p.plain, "Secure": p.secure, "H2C": p.h2c, "Routes": routes, "Modules": []string{"proxy", "grpc"},
	}))
	return text.Bytes()
}
