package lab

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// A RegistryMeter is a second address of the hosts' registry that counts and limits what it sends.
type RegistryMeter struct {
	Address string
	Sent    atomic.Int64 // bytes, including TLS and HTTP
	Stop    func()       // closes the listener and all connections

	rate float64
	mu   sync.Mutex
	free time.Time // when the link has sent what it was given
}

// MeterRegistry starts a RegistryMeter. All connections share the bandwidth; 0 means unlimited.
func (c *Cluster) MeterRegistry(ctx context.Context, bytesPerSecond float64) (*RegistryMeter, error) {
	listener, err := c.wires.listen(net.JoinHostPort(switchHost, "0"))
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { listener.Close() })
	m := &RegistryMeter{Address: listener.Addr().String(), Stop: stop, rate: bytesPerSecond}
	go func() { // ends with ctx
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go m.forward(ctx, c, client)
		}
	}()
	return m, nil
}

func (m *RegistryMeter) forward(ctx context.Context, c *Cluster, client net.Conn) {
	defer client.Close()
	registry, err := c.Dial(ctx, "tcp", c.Registry)
	if err != nil {
		return
	}
	defer context.AfterFunc(ctx, func() { registry.Close() })()
	go func() {
		_, _ = io.Copy(registry, client) // ends when either side closes
		registry.Close()
	}()
	for n := int64(0); err == nil; {
		n, err = io.CopyN(client, registry, 128<<10) // uses splice(2), so it costs little CPU
		if m.Sent.Add(n); m.rate > 0 {
			time.Sleep(m.reserve(n))
		}
	}
}

func (m *RegistryMeter) reserve(size int64) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if earliest := time.Now().Add(-50 * time.Millisecond); m.free.Before(earliest) { // makes up for late wakeups
		m.free = earliest
	}
	m.free = m.free.Add(time.Duration(float64(size) / m.rate * float64(time.Second)))
	return time.Until(m.free)
}

// PushLargeApp is like PushApp, but adds layers of random data, and pushes the same image to several
// clusters. It returns the compressed size of all layers.
func PushLargeApp(tag string, count int, layerSize int64, clusters ...*Cluster) (size int64, err error) {
	all := make([]v1.Layer, count+1)
	for i := range all {
		if i == 0 {
			all[i], err = programLayer(clusters[0].lab.App, "app")
		} else {
			all[i], err = randomLayer(fmt.Sprint("data", i), layerSize)
		}
		if err != nil {
			return 0, err
		}
		n, _ := all[i].Size() // computed when the layer was made
		size += n
	}
	for _, c := range clusters {
		err = errors.Join(err, send(c.Registry, c.pusher, "app:"+tag, webServer(tag, nil), all...))
	}
	return size, err
}

func randomLayer(file string, size int64) (v1.Layer, error) {
	data := bytes.NewBuffer(make([]byte, 0, size+size/100))
	zipped, _ := gzip.NewWriterLevel(data, gzip.NoCompression) // a valid level
	archive := tar.NewWriter(zipped)
	err := archive.WriteHeader(&tar.Header{Name: file, Mode: 0o644, Size: size})
	if err == nil {
		_, err = io.CopyN(archive, rand.Reader, size)
	}
	if err := errors.Join(err, archive.Close(), zipped.Close()); err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data.Bytes())), nil }
	return tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer))
}

// ExportImage writes an image of the hosts' registry to a file, in the format of `docker save`.
func (c *Cluster) ExportImage(reference, file string) error {
	ref, err := name.ParseReference(c.Registry + "/" + reference)
	if err != nil {
		return err
	}
	image, err := remote.Image(ref, remote.WithTransport(c.pusher))
	if err != nil {
		return err
	}
	return tarball.WriteToFile(file, ref, image)
}
