package gitsync

import (
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"
	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/duration"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

// Previews is the previews section of gitswarm.yaml, which configures preview environments for pull
// requests. See previews.Rules for the meaning of the fields.
type Previews struct {
	Host      string
	Most      int
	Memory    int64
	NanoCPUs  int64
	Replicas  int
	Images    []string
	Secrets   []string
	Overrides []string
	TTL       time.Duration
	Open      bool
	Idle      time.Duration
	Data      string
}

const (
	defaultMaxPreviews = 10
	defaultPreviewTTL  = 3 * 24 * time.Hour
	defaultPreviewIdle = time.Hour
	maxPreviewCount    = 1000
)

// FindPreviews returns the previews section of a source's gitswarm.yaml, or nil if there is none.
func FindPreviews(tree Files, s Search) (*Previews, error) {
	at, err := treePath(s.Path)
	if err != nil {
		return nil, err
	}
	all, _, err := readListing(tree, at, s.Rule)
	if errors.Is(err, errNoListing) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return all.previews, nil
}

var placeholder = lazyregexp.New(`\{[^}]*\}`)

func (r *listingParser) previews(node *yaml.Node) *Previews {
	p := Previews{Most: defaultMaxPreviews, Replicas: 1, TTL: defaultPreviewTTL, Idle: defaultPreviewIdle}
	r.mapping(node, "previews", map[string]func(*yaml.Node){
		"host":      func(node *yaml.Node) { p.Host = r.previewHost(node) },
		"max":       func(node *yaml.Node) { p.Most = r.count(node, "max") },
		"most":      func(node *yaml.Node) { p.Most = r.count(node, "most") }, // the former name of max
		"replicas":  func(node *yaml.Node) { p.Replicas = r.count(node, "replicas") },
		"images":    func(node *yaml.Node) { p.Images = r.scalars(node, "images") },
		"secrets":   func(node *yaml.Node) { p.Secrets = r.scalars(node, "secrets") },
		"overrides": func(node *yaml.Node) { p.Overrides = r.overrides(node) },
		"open":      func(node *yaml.Node) { p.Open = r.boolean(node, "open") },
		"data":      func(node *yaml.Node) { p.Data = r.dataSource(node, "data") },
		"memory": func(node *yaml.Node) {
			bytes, err := units.RAMInBytes(r.scalar(node, "memory"))
			if p.Memory = bytes; err != nil || bytes < 6<<20 { // a container cannot start with less
				r.reject(node.Line, "memory", "memory must be a size of at least 6M, such as 512M")
			}
		},
		"cpus": func(node *yaml.Node) {
			cpus, err := strconv.ParseFloat(r.scalar(node, "cpus"), 64)
			if err != nil || !(cpus >= 0.01 && cpus <= 10_000) {
				r.reject(node.Line, "cpus", "cpus must be a number of CPUs, such as 0.5")
				return
			}
			p.NanoCPUs = int64(cpus * 1e9)
		},
		"ttl": func(node *yaml.Node) {
			ttl, err := duration.Parse(r.scalar(node, "ttl"), time.Second)
			if p.TTL = ttl; err != nil {
				r.reject(node.Line, "ttl", "ttl: %v", err)
			}
		},
		"idle": func(node *yaml.Node) {
			text := r.scalar(node, "idle")
			if p.Idle = 0; text == "never" {
				return
			}
			idle, err := duration.Parse(text, time.Second)
			if p.Idle = idle; err != nil {
				r.reject(node.Line, "idle", "idle: %v, or never", err)
			}
		},
	})
	if p.Host == "" && len(r.findings) == 0 {
		r.reject(node.Line, "previews", "previews.host is required: add `host: \"{name}.{host}\"`, or another template that contains {name}")
	}
	return &p
}

// previewHost parses the host name template. The template must contain {name}; otherwise all
// previews would share one host name.
func (r *listingParser) previewHost(node *yaml.Node) string {
	host := r.scalar(node, "host")
	placeholders := []string{"{name}", "{host}", "{stack}", "{service}"}
	for _, part := range placeholder.FindAllString(host, -1) {
		if !slices.Contains(placeholders, part) {
			r.reject(node.Line, "host", "host: unknown placeholder %s: must be one of %s", plain(part, 80), strings.Join(placeholders, ", "))
		}
	}
	rest := strings.ToLower(placeholder.ReplaceAllString(host, ""))
	if !strings.Contains(host, "{name}") || len(host) > 200 || strings.Trim(rest, "abcdefghijklmnopqrstuvwxyz0123456789-.") != "" {
		r.reject(node.Line, "host", "host %q must be a host name that contains {name}, such as \"{name}-{service}.preview.example.net\"", plain(host, 80))
	}
	return host
}

func (r *listingParser) count(node *yaml.Node, field string) int {
	n, err := strconv.Atoi(r.scalar(node, field))
	if err != nil || n < 1 || n > maxPreviewCount {
		r.reject(node.Line, field, "%s must be a number from 1 to %d", field, maxPreviewCount)
	}
	return n
}

func (r *listingParser) overrides(node *yaml.Node) []string {
	names := r.scalars(node, "overrides")
	for _, name := range names {
		if path.Base(name) != name || name == "." || name == ".." {
			r.reject(node.Line, "overrides", "overrides: %q is not a file name in the stack's directory: use a name such as compose.preview.yaml", plain(name, 80))
		}
	}
	return names
}
