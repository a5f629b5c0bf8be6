package logdriver

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/internal/testutil"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestRsyslogParsesEachFormat sends logs over each transport to a real rsyslogd and checks the
// fields that it parsed.
func TestRsyslogParsesEachFormat(t *testing.T) {
	if _, err := exec.LookPath("rsyslogd"); err != nil {
		t.Skip("rsyslogd is not installed")
	}
	dir := t.TempDir()
	cert, key := writeSelfSignedCert(t, dir)
	udp, tcp, secure, socket := freePort(t), freePort(t), freePort(t), filepath.Join(dir, "log")
	out := startRsyslog(t, dir, fmt.Sprintf(`
global(defaultNetstreamDriverCAFile=%q defaultNetstreamDriverCertFile=%q defaultNetstreamDriverKeyFile=%q)
module(load="imudp")
module(load="imptcp")
module(load="imtcp" StreamDriver.Name="gtls" StreamDriver.Mode="1" StreamDriver.AuthMode="anon")
module(load="imuxsock" SysSock.Use="off")
input(type="imudp" address="127.0.0.1" port="%d")
input(type="imptcp" address="127.0.0.1" port="%d")
input(type="imtcp" address="127.0.0.1" port="%d")
input(type="imuxsock" Socket=%q UseSysTimeStamp="off" IgnoreTimestamp="off")
`, cert, cert, key, udp, tcp, secure, socket))

	local := func(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }
	for _, address := range []string{local(tcp), local(secure)} {
		awaitReceiver(t, "tcp", address)
	}
	awaitReceiver(t, "unixgram", socket)
	for tag, to := range map[string]swarm.LogReceiver{
		"udp-plain":   {Network: "udp", Address: local(udp), Format: "rfc3164", Facility: 16},
		"udp-new":     {Network: "udp", Address: local(udp), Format: "rfc5424", Facility: 3},
		"tcp-plain":   {Network: "tcp", Address: local(tcp), Format: "rfc3164", Facility: 3},
		"tcp-micro":   {Network: "tcp", Address: local(tcp), Format: "rfc5424micro", Facility: 3},
		"tls-new":     {Network: "tls", Address: local(secure), Format: "rfc5424", Facility: 3, CA: cert},
		"unix-socket": {Network: "unixgram", Address: socket, Facility: 3},
	} {
		t.Run(tag, func(t *testing.T) {
			to.Driver, to.Tag = swarm.LogSyslog, tag+"-{{.Name}}"
			log := newLog(t)
			at := time.Now().Add(-10 * time.Minute) // the original timestamp must be preserved
			records := fmt.Sprintf("%016x o hello from %s\n%016x e oops\n", at.UnixNano(), tag, at.UnixNano())
			if err := os.WriteFile(filepath.Join(log.to.Dir, "0000000001.log"), []byte(records), 0o600); err != nil {
				t.Fatal(err)
			}
			log.forward(to)

			facility := map[int]string{3: "daemon", 16: "local0"}[to.Facility]
			stamp := at.Format("2006-01-02T15:04:05")
			for _, want := range []string{
				facility + ".info " + tag + "-shop_web.1.x " + stamp + " hello from " + tag,
				facility + ".err " + tag + "-shop_web.1.x " + stamp + " oops",
			} {
				awaitLine(t, out, want)
			}
		})
	}
}

// startRsyslog starts rsyslogd with the given inputs and returns the path of its output file.
func startRsyslog(t *testing.T, dir, inputs string) (out string) {
	out = filepath.Join(dir, "received")
	config := filepath.Join(dir, "rsyslog.conf")
	text := `global(workDirectory="` + dir + `")` + inputs + `
template(name="seen" type="string" string="%syslogfacility-text%.%syslogseverity-text% %programname% %timereported:1:19:date-rfc3339% %msg:::drop-last-lf%\n")
action(type="omfile" file="` + out + `" template="seen")
`
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	daemon := exec.Command("rsyslogd", "-n", "-f", config, "-i", filepath.Join(dir, "pid"))
	daemon.Stderr = os.Stderr
	if err := daemon.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = daemon.Process.Signal(syscall.SIGTERM)
		_ = daemon.Wait()
	})
	return out
}

func awaitReceiver(t *testing.T, network, address string) {
	t.Helper()
	for range 3000 {
		if conn, err := net.Dial(network, address); err == nil {
			conn.Close()
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
	t.Fatalf("timed out waiting for a listener on %s", address)
}

// awaitLine waits until the file at path contains the line want.
func awaitLine(t *testing.T, path, want string) {
	t.Helper()
	var data []byte
	for range 3000 {
		data, _ = os.ReadFile(path)
		if strings.Contains(strings.ReplaceAll(string(data), "  ", " "), want+"\n") {
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
	t.Errorf("timed out waiting for %q; got:\n%s", want, data)
}

func freePort(t *testing.T) int { return int(testutil.ReservePort(t).Port()) }

// writeSelfSignedCert writes a self-signed certificate for 127.0.0.1 and its key to dir.
func writeSelfSignedCert(t *testing.T, dir string) (cert, key string) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	for path, block := range map[string]*pem.Block{cert: {Type: "CERTIFICATE", Bytes: der}, key: {Type: "PRIVATE KEY", Bytes: secret}} {
		if err := os.WriteFile(path, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return cert, key
}
