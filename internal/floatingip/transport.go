package floatingip

import (
	"bytes"
	"crypto/ecdh"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"net/netip"
	"slices"

	"github.com/gitswarm/gitswarm/internal/floatingip/election"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxPacket bounds an election packet: the sender's ID, a zero byte, the message in CBOR, and the
// HMAC-SHA256 of all that.
const maxPacket = 512

// peer is another member, with the key that only it and this node can derive.
type peer struct {
	address netip.AddrPort
	key     []byte
}

// peersOf leaves out members with an invalid key or address. They are reported as unreachable.
func peersOf(self swarm.NodeID, private *ecdh.PrivateKey, config swarm.FloatingIP) map[swarm.NodeID]peer {
	peers := map[swarm.NodeID]peer{}
	for _, m := range config.Members {
		ip, _ := netip.ParseAddr(m.Address)
		if key, err := sharedKey(private, m.Key, config.Address); err == nil && ip.IsValid() && m.Node != self {
			peers[m.Node] = peer{netip.AddrPortFrom(ip, swarm.FloatingIPPort), key}
		}
	}
	return peers
}

func sharedKey(private *ecdh.PrivateKey, encodedPublic, address string) ([]byte, error) {
	raw, err := base64.StdEncoding.DecodeString(encodedPublic)
	if err != nil {
		return nil, err
	}
	public, err := ecdh.X25519().NewPublicKey(raw)
	if err != nil {
		return nil, err
	}
	secret, err := private.ECDH(public)
	if err != nil {
		return nil, err
	}
	return hkdf.Key(sha256.New, secret, nil, "gitswarm floating IP "+address, sha256.Size)
}

func (p peer) mac(data []byte) []byte {
	h := hmac.New(sha256.New, p.key)
	h.Write(data)
	return h.Sum(nil)
}

func encodePacket(from swarm.NodeID, to peer, m election.Message) ([]byte, error) {
	body, err := codec.Encode(m)
	data := slices.Concat([]byte(from), []byte{0}, body)
	return append(data, to.mac(data)...), err
}

// envelope is an authenticated message.
type envelope struct {
	from    swarm.NodeID
	message election.Message
}

// decodePacket parses the message only after it has authenticated the sender.
func decodePacket(packet []byte, peers map[swarm.NodeID]peer) (e envelope, ok bool) {
	data := packet[:max(0, len(packet)-sha256.Size)]
	from, body, _ := bytes.Cut(data, []byte{0})
	e.from = swarm.NodeID(from)
	p, known := peers[e.from]
	ok = known && hmac.Equal(p.mac(data), packet[len(data):]) && codec.Decode(body, &e.message) == nil
	return e, ok
}
