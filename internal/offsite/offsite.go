// Package offsite stores encrypted objects in S3-compatible storage. Objects are plain age files,
// optionally compressed with zstd first, so standard tools can read them. They are streamed with
// bounded memory and appear only when they are complete.
//
// The package uses only the credentials that it is given. It has no schedule or retention policy.
// See DESIGN.md for the design rationale.
package offsite

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"filippo.io/age"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/gitswarm/gitswarm/swarm"
)

const amazonEndpoint = "https://s3.amazonaws.com"

// Config describes a target and the keys to use with it.
type Config struct {
	Access    swarm.BucketAccess // required
	Recipient string             // age public key; ignored if Identity is set
	Identity  string             // age secret key, or the contents of a key file; required for reading

	// Timeout is how long a connection may stall, and for how long a failing transfer is retried.
	// The default is 30 seconds.
	Timeout time.Duration
}

// Target is a client for one prefix of a bucket. Keys are relative to the prefix. It is safe for
// concurrent use.
type Target struct {
	access    swarm.BucketAccess
	client    *minio.Core
	transport *http.Transport
	recipient *age.X25519Recipient
	identity  *age.X25519Identity // nil on nodes
	timeout   time.Duration

	noVersions atomic.Bool // the provider has refused to list versions
}

// Open returns a client for a target. It does not connect. The caller must call Close.
func Open(config Config) (*Target, error) {
	t := &Target{access: config.Access, timeout: cmp.Or(config.Timeout, 30*time.Second)}
	if t.access.AccessKey == "" || t.access.SecretKey == "" {
		return nil, errors.New("an access key and a secret key are required")
	}
	endpoint, err := parseEndpoint(t.access.Bucket.Endpoint)
	if err != nil {
		return nil, err
	}
	if err := t.setKeys(config); err != nil {
		return nil, err
	}
	if t.transport, err = newTransport(t.access.Bucket.Authority, t.timeout); err != nil {
		return nil, err
	}
	t.client, err = minio.NewCore(endpoint.Host, &minio.Options{
		Creds:      credentials.NewStaticV4(t.access.AccessKey, t.access.SecretKey, ""),
		Secure:     endpoint.Scheme == "https",
		Region:     t.access.Bucket.Region,
		Transport:  t.transport,
		MaxRetries: 1, // one attempt; see retry
	})
	if err != nil {
		return nil, fmt.Errorf("invalid endpoint: %w", err)
	}
	return t, nil
}

func (t *Target) setKeys(config Config) (err error) {
	if config.Identity == "" {
		t.recipient, err = age.ParseX25519Recipient(config.Recipient)
		return err
	}
	if t.identity, err = parseIdentity(config.Identity); err == nil {
		t.recipient = t.identity.Recipient()
	}
	return err
}

// Close closes idle connections.
func (t *Target) Close() { t.transport.CloseIdleConnections() }

// Access returns the target's location and credentials.
func (t *Target) Access() swarm.BucketAccess { return t.access }

// Recipient returns the age public key that objects are encrypted to.
func (t *Target) Recipient() string { return t.recipient.String() }

func (t *Target) bucket() string { return t.access.Bucket.Name }

// object returns the full name of a key. It preserves a trailing slash.
func (t *Target) object(key string) string {
	if t.access.Bucket.Prefix == "" {
		return key
	}
	return t.access.Bucket.Prefix + "/" + key
}

// ParseURL parses s3://BUCKET/PREFIX. The prefix is optional.
func ParseURL(text string) (swarm.Bucket, error) {
	rest, ok := strings.CutPrefix(text, "s3://")
	name, prefix, _ := strings.Cut(rest, "/")
	if !ok || s3utils.CheckValidBucketName(name) != nil || strings.Contains(name, ":") {
		// The text is not quoted, because it may contain credentials.
		return swarm.Bucket{}, errors.New("invalid location: expected s3://BUCKET or s3://BUCKET/PREFIX, with the server's URL in --endpoint")
	}
	prefix = strings.Trim(prefix, "/")
	if prefix != "" && (path.Clean("/"+prefix) != "/"+prefix || strings.ContainsFunc(prefix, isUnsafe)) {
		return swarm.Bucket{}, fmt.Errorf("invalid prefix %q: use letters, digits, dots, dashes and underscores, separated by single slashes", prefix)
	}
	return swarm.Bucket{Name: name, Prefix: prefix}, nil
}

// isUnsafe reports whether r needs escaping in a URL path.
func isUnsafe(r rune) bool { return r != '/' && url.PathEscape(string(r)) != string(r) }

// URL is the inverse of ParseURL.
func URL(bucket swarm.Bucket) string { return "s3://" + path.Join(bucket.Name, bucket.Prefix) }

func parseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(cmp.Or(text, amazonEndpoint))
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		return nil, errors.New("invalid endpoint: expected https://HOST[:PORT], without a bucket, path or credentials")
	}
	return u, nil
}
