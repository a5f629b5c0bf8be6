package differential

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// proxy is a running reverse proxy with routes to every lane.
type proxy interface {
	address(client protocol) string
	dropConns(l *lane) error // ensures that no open connection to l's upstream is used again
}

// ports holds a proxy's listen addresses. nginx needs a separate one for HTTP/2 without TLS.
type ports struct{ plain, secure, h2c string }

func (p ports) address(client protocol) string {
	switch {
	case client.tls:
		return p.secure
	case client.version == h2:
		return p.h2c
	}
	return p.plain
}

// listen avoids 127.0.0.1, where any other test's connection could take a port that freePorts chose.
func listen(t *testing.T) net.Listener {
	config := net.ListenConfig{KeepAlive: -1}
	config.SetMultipathTCP(false)
	l, err := config.Listen(t.Context(), "tcp", "127.0.80.1:0")
	must(t, err)
	return l
}

func freePorts(t *testing.T) (p ports) {
	for _, address := range []*string{&p.plain, &p.secure, &p.h2c} {
		var err error
		if *address, err = lab.FreeAddress(); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

// certificate is served by all proxies and upstreams.
type certificate struct {
	chain, key []byte // PEM
	parsed     tls.Certificate
}

func newCertificate(t *testing.T) certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{DNSNames: []string{"*.test"}, NotAfter: time.Now().AddDate(1, 0, 0)}
	chain, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	return certificate{
		chain:  pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: chain}),
		key:    pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}),
		parsed: tls.Certificate{Certificate: [][]byte{chain}, PrivateKey: key},
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
