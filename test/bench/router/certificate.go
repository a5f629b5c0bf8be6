package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"math/big"
	"os"
	"path/filepath"
	"time"
)

// certificate is the TLS certificate that all proxies serve, as PEM data and as files. Its key is
// ECDSA P-256, the usual default for publicly issued certificates.
type certificate struct {
	chain, key         []byte
	chainFile, keyFile string
}

func newCertificate(dir string) (*certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{host, grpcHost}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
	chain, err1 := x509.CreateCertificate(rand.Reader, &template, &template, key.Public(), key)
	keyDER, err2 := x509.MarshalPKCS8PrivateKey(key)
	c := &certificate{
		chain: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: chain}), chainFile: filepath.Join(dir, "chain.pem"),
		key: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}), keyFile: filepath.Join(dir, "key.pem"),
	}
	return c, errors.Join(err1, err2, os.WriteFile(c.chainFile, c.chain, 0o600), os.WriteFile(c.keyFile, c.key, 0o600))
}
