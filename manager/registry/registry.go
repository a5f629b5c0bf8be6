// Package registry asks container registries what an image's name stands for:
// its digest, the platforms it exists for, and what its configuration says of
// health checks and stop signals. Answers are verified against their digests.
//
// It refuses to pull layers, to send a credential
// to another host than the registry's own, and to read an answer without a
// bound.
package registry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/sync/singleflight"

	"github.com/gitswarm/gitswarm/internal/testhook"
	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
	"github.com/gitswarm/gitswarm/manager/internal/unreviewed"
	"github.com/gitswarm/gitswarm/swarm"
)

// Errors of Resolve; each comes with the image and the way out in its text.
var (
	ErrNotFound     = errors.New("no such image or tag")
	ErrUnauthorized = errors.New("credentials are missing or were rejected")
	ErrUnreachable  = errors.New("registry is unavailable")
	ErrUntrusted    = errors.New("registry is not trusted")
)

const (
	timeout   = 30 * time.Second // of one Resolve
	tagKept   = 5 * time.Second  // a tag is not asked for again within it
	tagsKept  = 4096
	imagesTop = 4096 // configurations kept, by digest
)

// Config says how registries are reached.
type Config struct {
	CredentialsFile string       // optional: a docker config.json; read again when it changes
	Insecure        []string     // optional: "host[:port]" of registries without TLS; those on loopback need no mention
	Known           Access       // optional: what the cluster knows of registries
	Log             *slog.Logger // optional

	transport http.RoundTripper // nil except in tests
}

func init() {
	testhook.SetRegistryTransport = func(c *Config, transport http.RoundTripper) { c.transport = transport }
}

// Client asks registries. It is safe for use by several goroutines.
type Client struct {
	insecure    []string
	credentials *credentials
	known       Access
	inner       *retryafter.Transport
	flights     singleflight.Group
	images      *lru.Cache[string, Image] // by repository, digest and platform
	tags        *lru.Cache[string, tag]   // by normalised name
	manifests   *lru.Cache[swarm.Digest, []byte]

	mu          sync.Mutex
	connections map[string]*connection // by registry
}

// tag is what a name stood for.
type tag struct {
	digest v1.Hash
	at     time.Time
}

// Image is what a registry says of an image.
type Image struct {
	Name         string             // normalised: "docker.io/library/nginx:latest"
	Manifest     swarm.Digest       // of the index where there is one, so that every platform finds its own
	Platforms    []string           // "linux/amd64", sorted
	Health       *swarm.Healthcheck // nil: none; defaults are filled in
	StopSignal   string
	ExposedPorts []string  // "80/tcp", sorted
	Volumes      []string  // paths in the container, sorted
	Env          []string  // names of its environment variables, sorted
	Created      time.Time // zero if unknown

	Database       swarm.DatabaseType // see swarm.ImageFacts
	Major, DataDir string
}

// New returns a Client. It fails if the credentials file cannot be understood.
func New(c Config) (*Client, error) {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	known, err := loadCredentials(c.CredentialsFile, c.Log)
	if err != nil {
		return nil, err
	}
	images, err := lru.New[string, Image](imagesTop)
	if err != nil {
		return nil, fmt.Errorf("create image cache: %w", err)
	}
	tags, err := lru.New[string, tag](tagsKept)
	if err != nil {
		return nil, fmt.Errorf("create tag cache: %w", err)
	}
	manifests, err := lru.New[swarm.Digest, []byte](manifestsKept)
	if err != nil {
		return nil, fmt.Errorf("create manifest cache: %w", err)
	}
	if c.transport == nil {
		c.transport = newTransport()
	}
	return &Client{
		insecure:    c.Insecure,
		credentials: known,
		known:       c.Known,
		inner:       &retryafter.Transport{Inner: c.transport},
		images:      images,
		tags:        tags,
		manifests:   manifests,
		connections: map[string]*connection{},
	}, nil
}

// Close lets go of idle connections.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, connection := range c.connections {
		connection.close()
	}
	(&http.Client{Transport: c.inner.Inner}).CloseIdleConnections()
}

// Resolve finds an image as a compose file names it. The platform, "linux/amd64",
// chooses whose configuration is read where an image has several. It fails
// with ErrNotFound, ErrUnauthorized or ErrUnreachable, or because the name or
// the answer makes no sense.
func (c *Client) Resolve(ctx context.Context, image, platform string) (Image, error) {
	ref, err := parse(image)
	if err != nil {
		return Image{}, err
	}
	at, err := c.locate(ctx, ref)
	if err != nil {
		return Image{}, fmt.Errorf("resolve image %q: %w", image, err)
	}
	wanted, err := v1.ParsePlatform(platform)
	if err != nil {
		return Image{}, fmt.Errorf("resolve image %q: platform %q: %w", image, platform, err)
	}

	key := tagKey(ctx, at) + " " + platform
	answers := c.flights.DoChan(key, func() (any, error) {
		// Others may wait for the same answer when this caller gives up.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
		defer cancel()
		return c.resolveWithFreshToken(ctx, ref, at, *wanted)
	})
	select {
	case <-ctx.Done():
		return Image{}, fmt.Errorf("resolve image %q: %w", image, ctx.Err())
	case answer := <-answers:
		if answer.Err != nil {
			err := explain(at, answer.Err)
			if failure := c.credentials.helperFailure(at.Context().RegistryStr()); failure != nil && errors.Is(err, ErrUnauthorized) {
				err = fmt.Errorf("%w: %w", ErrUnauthorized, failure)
			}
			return Image{}, fmt.Errorf("resolve image %q%s: %w", image, byMirror(ref, at), err)
		}
		return answer.Val.(Image).clone(), nil
	}
}

// Normalize writes an image's name in full: "nginx" is
// "docker.io/library/nginx:latest".
func Normalize(image string) (string, error) {
	ref, err := parse(image)
	if err != nil {
		return "", err
	}
	return fullName(ref), nil
}

// Auth returns the credential for an image's registry, both empty if there is
// none. A user that is empty with a password means an identity token.
func (c *Client) Auth(ctx context.Context, image string) (user, password string, err error) {
	ref, err := parse(image)
	if err != nil {
		return "", "", err
	}
	access, err := c.access(ctx, ref.Context())
	return access.Username, access.Password, err
}

// Forget makes the next Resolve of an image ask for its tag, however lately
// that was done.
func (c *Client) Forget(image string) {
	if ref, err := parse(image); err == nil {
		c.tags.Remove(ref.Name())
		c.tags.Remove(unreviewedPrefix + ref.Name())
	}
}

// ForgetAll does it for every image.
func (c *Client) ForgetAll() { c.tags.Purge() }

// Known returns the digest that an image's tag pointed to when its registry was asked
// last. It asks nobody.
func (c *Client) Known(image string) (swarm.Digest, bool) {
	ref, err := parse(image)
	if err != nil {
		return "", false
	}
	last, asked := c.tags.Get(ref.Name())
	return swarm.Digest(last.digest.String()), asked
}

// resolveWithFreshToken is resolve with one retry if a cached token was rejected.
func (c *Client) resolveWithFreshToken(ctx context.Context, ref, at name.Reference, platform v1.Platform) (Image, error) {
	host := at.Context().RegistryStr()
	for cached := c.connected(host); ; cached = false {
		image, err := c.resolve(ctx, ref, at, platform)
		if !rejectsToken(err) {
			return image, err
		}
		c.disconnect(host)
		if !cached {
			return image, err
		}
	}
}

// resolve finds an image that is asked for as at.
func (c *Client) resolve(ctx context.Context, ref, at name.Reference, platform v1.Platform) (Image, error) {
	digest, err := c.digest(ctx, ref, at)
	if err != nil {
		return Image{}, err
	}

	repository := at.Context()
	key := repository.Name() + "@" + digest.String() + " " + platform.String()
	if image, ok := c.images.Get(key); ok {
		image.Name = fullName(ref)
		return image, nil
	}
	image, err := c.read(ctx, repository.Digest(digest.String()), platform, 0)
	if err != nil {
		return Image{}, err
	}
	image.Name, image.Manifest = fullName(ref), swarm.Digest(digest.String())
	c.images.Add(key, image)
	return image, nil
}

const unreviewedPrefix = "unreviewed "

// tagKey separates the lookups of previews and plans, so that they do not change what Known reports.
func tagKey(ctx context.Context, ref name.Reference) string {
	if unreviewed.Is(ctx) {
		return unreviewedPrefix + ref.Name()
	}
	return ref.Name()
}

// digest finds what a name stands for now. A digest stands for itself.
func (c *Client) digest(ctx context.Context, ref, at name.Reference) (v1.Hash, error) {
	if _, ok := ref.(name.Digest); ok {
		return parseDigest(ref.Identifier())
	}
	if known, ok := c.tags.Get(tagKey(ctx, ref)); ok && time.Since(known.at) < tagKept {
		return known.digest, nil
	}

	puller, err := c.puller(ctx, at.Context())
	if err != nil {
		return v1.Hash{}, err
	}
	var found v1.Hash
	if head, err := puller.Head(ctx, at); err == nil {
		found = head.Digest
	} else if missing(err) || ctx.Err() != nil {
		return v1.Hash{}, err
	} else { // some registries cannot do HEAD well
		full, err := puller.Get(ctx, at)
		if err != nil {
			return v1.Hash{}, err
		}
		found = full.Digest
	}
	if _, err := parseDigest(found.String()); err != nil {
		return v1.Hash{}, err
	}
	c.tags.Add(tagKey(ctx, ref), tag{digest: found, at: time.Now()})
	return found, nil
}

// parseDigest takes SHA-256 alone: a swarm.Digest is nothing else.
func parseDigest(text string) (v1.Hash, error) {
	digest, err := v1.NewHash(text)
	if err != nil || digest.Algorithm != "sha256" || len(digest.Hex) != 64 {
		return v1.Hash{}, fmt.Errorf("%.80q is not a sha256 digest", text)
	}
	return digest, nil
}

// puller returns the client of a repository's registry, a new one where the way to it has
// changed.
func (c *Client) puller(ctx context.Context, repository name.Repository) (*remote.Puller, error) {
	host := repository.RegistryStr()
	access, err := c.access(ctx, repository)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.connections[host]
	if old != nil && old.access.Same(access) {
		return old.puller, nil
	}
	next, err := c.connect(host, access)
	if err != nil {
		return nil, err
	}
	if old != nil {
		old.close()
	}
	c.connections[host] = next
	return next.puller, nil
}

// locate returns the name by which an image is asked for: that of its registry's
// mirror, if it has one. It says whether to speak TLS.
func (c *Client) locate(ctx context.Context, ref name.Reference) (name.Reference, error) {
	if swarm.IsClusterImage(ref.Name()) {
		return nil, fmt.Errorf("%w: %s is not a registry", ErrNotFound, swarm.ClusterRegistry)
	}
	access, err := c.access(ctx, ref.Context())
	if err != nil {
		return nil, err
	}
	full, access := access.Pulled(fullName(ref))
	at, err := parse(full)
	if err == nil && (access.PlainHTTP || c.plainHTTP(at.Context().RegistryStr())) {
		return parse(full, name.Insecure)
	}
	return at, err
}

func (c *Client) plainHTTP(host string) bool {
	return slices.Contains(c.insecure, host) || loopback(host)
}

func (i Image) clone() Image {
	i.Platforms = slices.Clone(i.Platforms)
	i.ExposedPorts = slices.Clone(i.ExposedPorts)
	i.Volumes = slices.Clone(i.Volumes)
	i.Env = slices.Clone(i.Env)
	if i.Health != nil {
		health := *i.Health
		health.Test = slices.Clone(health.Test)
		i.Health = &health
	}
	return i
}
