package identity

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// Direct returns the configuration for either end of a connection to one particular node of any
// role. It holds the identity as it is now: take a new one for each connection.
func (n *Node) Direct(other swarm.NodeID) *tls.Config {
	p := n.papers()
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{p.certificate},
		ClientAuth:             tls.RequireAnyClientCert,
		SessionTicketsDisabled: true,
		// A worker's certificate has no host name and is not valid for servers, so the standard
		// verification cannot be used.
		InsecureSkipVerify: true,
		VerifyConnection:   func(state tls.ConnectionState) error { return p.verifyNode(state.PeerCertificates, other) },
	}
}

func (p papers) verifyNode(chain []*x509.Certificate, want swarm.NodeID) error {
	if len(chain) == 0 {
		return ErrNoCertificate
	}
	options := x509.VerifyOptions{Roots: p.roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	for _, certificate := range chain[1:] {
		options.Intermediates.AddCert(certificate)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return err
	}
	switch peer, err := peerIn(chain[0]); {
	case err != nil:
		return err
	case peer.Cluster != p.peer.Cluster:
		return ErrCluster
	case peer.Node != want:
		return fmt.Errorf("peer is node %s, not %s", peer.Node, want)
	}
	return nil
}
