package wire

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/swarm"
)

// JoinServer lets machines into the cluster and renews their certificates.
type JoinServer interface {
	// Authority returns the roots that are trusted, PEM. Anybody may ask; the
	// caller is the zero Peer if it showed no certificate. A node asks by each
	// new certificate of its own, so this is where it is seen to have it: not
	// before is the root of its old one without use.
	Authority(ctx context.Context, caller identity.Peer) ([]byte, error)
	// Join makes a node of a machine. identity.RoleOf says which role the token
	// gives; error ErrBadToken if none. A machine that asks twice with one key
	// is one node (identity.NodeOf).
	Join(context.Context, JoinRequest) (Joined, error)
	// Renew signs a new key of the peer, in the role that the state gives it
	// now. Errors: ErrRemoved, ErrStranger.
	Renew(ctx context.Context, peer identity.Peer, csr []byte) (Renewed, error)
	// RenewByKey does the same for a node that has proved its key and nothing
	// else: the peer has a node and a key alone. Errors: ErrKey as well.
	RenewByKey(ctx context.Context, peer identity.Peer, csr []byte) (Renewed, error)
	// Lacks notes why the peer's machine does not run containers. It has no session
	// then; the next one ends it.
	Lacks(ctx context.Context, peer identity.Peer, why string) error
}

// Why a machine is not let in.
var (
	ErrBadToken = errors.New("the join token is not valid for this cluster: run `gitswarm node join-token worker` or `gitswarm node join-token manager` on a manager to get a new one")
	ErrRemoved  = errors.New("the node was removed from the cluster: run `gitswarm leave --force` on it, then join again")
	ErrStranger = errors.New("the cluster was restored to a state from before this node joined; run `gitswarm leave --force` on the node, then join again")
	ErrCopy     = errors.New("this host is a copy of another running node and has the same identity: run `gitswarm leave --force` here, then join as a new node")
	ErrKey      = errors.New("the cluster has a different key for this node: the host is a copy or was restored to an older state, or its certificate expired before the cluster recorded its key: run `gitswarm leave --force` here, then join again")
)

// Removed reports whether a manager said that it has removed this node for good.
// That is as true as the connection: who is asked by Node.Dial has proved to be
// a manager of this node's cluster.
func Removed(err error) bool { return status.Code(err) == codes.FailedPrecondition }

// Copied reports whether a manager refused this machine as a copy of a node.
func Copied(err error) bool { return status.Code(err) == codes.AlreadyExists }

// turnedAway is an error of Admit, or a session's, as it travels.
func turnedAway(err error) error {
	switch {
	case errors.Is(err, ErrRemoved):
		return status.Error(codes.FailedPrecondition, err.Error()) // no other error has this code, see Removed
	case errors.Is(err, ErrCopy):
		return status.Error(codes.AlreadyExists, err.Error()) // nor this one, see Copied
	}
	return status.Error(codes.PermissionDenied, err.Error())
}

// maxToken is the longest text that is looked at as a token, in bytes.
const maxToken = 128

// JoinRequest asks to become a node.
type JoinRequest struct {
	Token        string                `cbor:"1,keyasint,omitempty"`
	CSR          []byte                `cbor:"2,keyasint,omitempty"` // PEM, identity.NewRequest
	Description  swarm.NodeDescription `cbor:"3,keyasint,omitempty"`
	Availability swarm.Availability    `cbor:"4,keyasint,omitempty"` // active unless set
}

// Joined is what a new node gets.
type Joined struct {
	Node     swarm.NodeID `cbor:"1,keyasint,omitempty"`
	Cluster  string       `cbor:"2,keyasint,omitempty"`
	Role     string       `cbor:"3,keyasint,omitempty"`
	Chain    []byte       `cbor:"4,keyasint,omitempty"` // PEM, for identity.Create
	Trust    []byte       `cbor:"5,keyasint,omitempty"` // PEM
	Managers []string     `cbor:"6,keyasint,omitempty"` // host:port
}

// Renewed is what a node gets whose certificate is renewed.
type Renewed struct {
	Chain    []byte   `cbor:"1,keyasint,omitempty"` // PEM, for identity.Node.Save
	Trust    []byte   `cbor:"2,keyasint,omitempty"` // PEM
	Managers []string `cbor:"3,keyasint,omitempty"` // host:port
}

// roots is the answer to Authority.
type roots struct {
	Trust []byte `cbor:"1,keyasint,omitempty"`
}

type renewal struct {
	CSR   []byte          `cbor:"1,keyasint,omitempty"`
	Proof *identity.Proof `cbor:"120,keyasint,omitempty"` // RenewByKey
}

const (
	joinService     = "gitswarm.Join"
	authorityMethod = "/" + joinService + "/Authority"
	joinMethod      = "/" + joinService + "/Join"
	renewMethod     = "/" + joinService + "/Renew"
	byKeyMethod     = "/" + joinService + "/RenewByKey"
	lacksMethod     = "/" + joinService + "/Lacks"
)

// joins answers the service, and logs whom it turns away.
type joins struct {
	server   JoinServer
	refusals *identity.Refusals
}

var joinDescription = grpc.ServiceDesc{
	ServiceName: joinService,
	HandlerType: (*any)(nil),
	Methods: []grpc.MethodDesc{
		unary("Authority", anybody, joins.authority),
		unary("Join", anybody, joins.join),
		unary("Renew", anybody, joins.renew),
		unary("RenewByKey", anybody, joins.renewByKey),
		unary("Lacks", anybody, joins.reportNotReady),
	},
}

func (j joins) authority(ctx context.Context, _ nothing) (roots, error) {
	caller, err := Caller(ctx)
	if err != nil {
		caller = identity.Peer{}
	}
	trust, err := j.server.Authority(ctx, caller)
	return roots{Trust: trust}, err
}

func (j joins) join(ctx context.Context, r JoinRequest) (Joined, error) {
	if len(r.Token) > maxToken || len(r.CSR) > identity.MaxPEM {
		return Joined{}, j.refuse(ctx, ErrBadToken)
	}
	answer, err := j.server.Join(ctx, r)
	return answer, j.refuse(ctx, err)
}

func (j joins) renew(ctx context.Context, r renewal) (Renewed, error) {
	caller, err := Caller(ctx)
	if err != nil {
		return Renewed{}, status.Error(codes.Unauthenticated, err.Error())
	}
	answer, err := j.server.Renew(ctx, caller, r.CSR)
	return answer, j.refuse(ctx, err)
}

func (j joins) renewByKey(ctx context.Context, r renewal) (Renewed, error) {
	from, _ := peer.FromContext(ctx)
	if from == nil || r.Proof == nil || len(r.CSR) > identity.MaxPEM {
		return Renewed{}, j.refuse(ctx, identity.ErrProof)
	}
	secured, ok := from.AuthInfo.(certified)
	if !ok {
		return Renewed{}, j.refuse(ctx, identity.ErrProof)
	}
	caller, err := r.Proof.Peer(secured.State, r.CSR)
	if err != nil {
		return Renewed{}, j.refuse(ctx, err)
	}
	answer, err := j.server.RenewByKey(ctx, caller, r.CSR)
	return answer, j.refuse(ctx, err)
}

// refuse logs errors that are the caller's fault.
func (j joins) refuse(ctx context.Context, err error) error {
	for _, cause := range []error{ErrBadToken, ErrRemoved, ErrStranger, ErrKey, identity.ErrProof} {
		if errors.Is(err, cause) {
			note(ctx, j.refusals, cause.Error())
			return turnedAway(err)
		}
	}
	return err
}

func note(ctx context.Context, refusals *identity.Refusals, cause string) {
	if from, ok := peer.FromContext(ctx); ok {
		refusals.Note(from.Addr, cause)
	}
}

// Join asks the manager at address to make this machine a node. Nobody but a
// manager whose root the token names ever sees the token: the root is fetched
// by a first connection, which trusts nobody and says nothing, and compared
// with the token; a second one trusts that root alone.
func Join(ctx context.Context, address string, token identity.Token, r JoinRequest) (Joined, error) {
	joined, err := join(ctx, address, token, r)
	if err != nil {
		return Joined{}, fmt.Errorf("join via manager %s: %w", address, err)
	}
	return joined, nil
}

func join(ctx context.Context, address string, token identity.Token, r JoinRequest) (answer Joined, err error) {
	var said roots
	err = once(ctx, address, identity.Unverified(identity.ProtocolWire), authorityMethod, &nothing{}, &said)
	if err != nil {
		return answer, fmt.Errorf("fetch CA certificates: %w", err)
	}
	root, err := token.Root(said.Trust)
	if err != nil {
		return answer, err
	}
	pinned, err := identity.Pinned(root, identity.ProtocolWire)
	if err != nil {
		return answer, err
	}
	r.Token = token.Reveal()
	return answer, once(ctx, address, pinned, joinMethod, &r, &answer)
}

// once makes one call by a connection of its own.
func once(ctx context.Context, address string, config *tls.Config, method string, in, out any) error {
	return onceProven(ctx, address, config, method, func(tls.ConnectionState) (any, error) { return in, nil }, out)
}

// onceProven is once of a message that depends on the connection.
func onceProven(ctx context.Context, address string, config *tls.Config, method string, message func(tls.ConnectionState) (any, error), out any) error {
	conn, err := identity.Dial(ctx, address, config)
	if err != nil {
		return err
	}
	defer conn.Close()
	in, err := message(conn.(*tls.Conn).ConnectionState())
	if err != nil {
		return err
	}
	used := false
	client, err := Dial(func(context.Context) (net.Conn, error) {
		if used {
			return nil, fmt.Errorf("manager at %s closed the connection", address)
		}
		used = true
		return conn, nil
	})
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.conn.Invoke(ctx, method, in, out, grpc.MaxCallRecvMsgSize(maxAnonymousMessage)); err != nil {
		return plain(err)
	}
	return nil
}

// Renew gives n a new key and certificate by the manager at address, in the
// role that the cluster gives it now. It returns once the manager has seen the
// new certificate. A node whose certificate is not valid now proves its key instead.
func Renew(ctx context.Context, n *identity.Node, address string) error {
	was := n.Peer()
	key, csr, err := identity.NewRequest()
	if err != nil {
		return err
	}
	var answer Renewed
	if n.Valid(time.Now()) {
		err = once(ctx, address, n.Client(identity.ProtocolWire, swarm.RoleManager), renewMethod, &renewal{CSR: csr}, &answer)
	} else {
		err = onceProven(ctx, address, n.Unsigned(identity.ProtocolWire, swarm.RoleManager), byKeyMethod, func(state tls.ConnectionState) (any, error) {
			proof, err := n.Prove(state, csr)
			return &renewal{CSR: csr, Proof: &proof}, err
		}, &answer)
	}
	if err != nil {
		return fmt.Errorf("renew certificate of node %s: %w", was.Node, err)
	}
	if err := n.Replace(was, key, answer.Chain, answer.Trust); err != nil {
		return err
	}
	return FollowTrust(ctx, n, address)
}

// FollowTrust takes over the roots that the manager at address trusts: after a
// rotation has ended, n goes on trusting the old root until somebody calls this
// or Renew.
func FollowTrust(ctx context.Context, n *identity.Node, address string) error {
	var said roots
	config := n.Client(identity.ProtocolWire, swarm.RoleManager)
	if err := once(ctx, address, config, authorityMethod, &nothing{}, &said); err != nil {
		return fmt.Errorf("fetch root certificates from manager %s: %w", address, err)
	}
	return n.SaveTrust(said.Trust)
}

// RemovedAt reports whether the manager at address responds that the node was removed from the cluster.
func RemovedAt(ctx context.Context, n *identity.Node, address string) bool {
	config := n.Client(identity.ProtocolWire, swarm.RoleManager)
	return Removed(once(ctx, address, config, authorityMethod, &nothing{}, &roots{}))
}

// Renew asks for a certificate of the key of csr.
func (c *Client) Renew(ctx context.Context, csr []byte) (Renewed, error) {
	answer, err := call[Renewed](ctx, c, renewMethod, renewal{CSR: csr})
	if err != nil {
		return answer, fmt.Errorf("renew certificate: %w", err)
	}
	return answer, nil
}

// Authority asks which roots are trusted, PEM.
func (c *Client) Authority(ctx context.Context) ([]byte, error) {
	answer, err := call[roots](ctx, c, authorityMethod, nothing{})
	if err != nil {
		return nil, fmt.Errorf("fetch root certificates: %w", err)
	}
	return answer.Trust, nil
}
