package imagetransfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/gitswarm/gitswarm/swarm"
)

type readerFunc func() error

func (f readerFunc) Read([]byte) (int, error) { return 0, f() }

func TestDownloadContinuesAtTheNextSource(t *testing.T) {
	const mb = 1 << 20
	content := make([]byte, 4*mb)
	rand.NewChaCha8([32]byte{}).Read(content)
	upTo := func(end int64, then func(context.Context) error) Opener {
		return func(ctx context.Context, _ swarm.Digest, offset int64) (io.ReadCloser, error) {
			return io.NopCloser(io.MultiReader(bytes.NewReader(content[min(offset, end):end]), readerFunc(func() error { return then(ctx) }))), nil
		}
	}
	eof := func(context.Context) error { return io.EOF }
	whole, truncates := upTo(4*mb, eof), upTo(mb, eof)
	stalls := upTo(2*mb, func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
	breaks := upTo(3*mb, func(context.Context) error { return errors.New("disk error") })
	lacks := func(context.Context, swarm.Digest, int64) (io.ReadCloser, error) { return nil, errors.New("not here") }

	for name, test := range map[string]struct {
		peers        []Opener
		registry     Opener
		fromRegistry uint64
		err          error
	}{
		"a peer":                   {peers: []Opener{whole}, registry: whole},
		"no peer":                  {registry: whole, fromRegistry: 4 * mb},
		"stall, then the registry": {peers: []Opener{stalls}, registry: whole, fromRegistry: 2 * mb},
		"too many bad peers":       {peers: []Opener{lacks, lacks, lacks, whole}, registry: whole, fromRegistry: 4 * mb},
		"every fault, no registry": {peers: []Opener{lacks, truncates, stalls, breaks, whole}},
		"no source left":           {peers: []Opener{truncates}, err: ErrNoPeer},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var traffic Traffic
				download := NewDownload(connector(test.peers), Request{Registry: test.registry != nil}, &traffic)
				defer download.Close()
				got, err := io.ReadAll(download.Open(t.Context(), swarm.ImageBlob{Digest: "sha256:a", Size: 4 * mb}, test.registry))
				if !errors.Is(err, test.err) || errors.Is(err, io.EOF) || err == nil && !bytes.Equal(got, content) {
					t.Fatalf("read %d bytes with error %v, want %v", len(got), err, test.err)
				}
				if n := traffic.Registries.Load(); n != test.fromRegistry || download.AtRegistry() != (n > 0) {
					t.Errorf("%d bytes came from the registry, want %d", n, test.fromRegistry)
				}
			})
		})
	}
}

func connector(peers []Opener) Connector {
	return func(ctx context.Context, request Request) (*Peer, error) {
		for i, open := range peers {
			if node := swarm.NodeID(fmt.Sprint(i)); !slices.Contains(request.Exclude, node) {
				near, far := net.Pipe()
				go Serve(ctx, far, open)
				connecting, connected := context.WithCancel(ctx)
				defer connected()
				return NewPeer(connecting, node, near)
			}
		}
		return nil, ErrNoPeer
	}
}

func TestDownloadFailsIfTheRegistryStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		noPeer := func(context.Context, Request) (*Peer, error) { return nil, ErrNoPeer }
		registry := func(ctx context.Context, _ swarm.Digest, _ int64) (io.ReadCloser, error) {
			hang := readerFunc(func() error { <-ctx.Done(); return ctx.Err() })
			return io.NopCloser(io.MultiReader(bytes.NewReader([]byte("half")), hang)), nil
		}
		blob := NewDownload(noPeer, Request{Registry: true}, new(Traffic)).Open(t.Context(), swarm.ImageBlob{Size: 8}, registry)
		defer blob.Close()
		if data, err := io.ReadAll(blob); string(data) != "half" || fmt.Sprint(err) != "the registry sent no data for 2m0s" {
			t.Errorf("read %q with error %v", data, err)
		}
	})
}
