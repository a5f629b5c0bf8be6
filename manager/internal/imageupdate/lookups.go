package imageupdate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/imageedit/versions"
	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/swarm"
)

// The request budget of one registry for one hour. Authentication is not counted.
const (
	requestsPerHour = 3000
	hubPullsPerHour = 10 // Docker Hub allows 100 anonymous pulls in 6 hours, and deployments need some

	requestsPerPull = 3 // index, manifest and configuration
)

// Registry is the part of registry.Client that updates use.
type Registry interface {
	Tags(ctx context.Context, image string) (tags []string, pages int, err error)
	Digest(ctx context.Context, image string) (swarm.Digest, error)
	Resolve(ctx context.Context, image, platform string) (registry.Image, error)
}

// lookups caches registry responses and enforces the request budget, so the cost of a check depends
// on the number of distinct images and not on the number of services. Each method takes the time of
// the oldest response that is still acceptable.
type lookups struct {
	registry Registry

	mu    sync.Mutex
	hosts map[string]*host
}

// host is the state of one registry.
type host struct {
	turn      chan struct{} // held during a lookup; guards the other fields
	responses map[string]*response

	window          time.Time // start of the hour that requests and pulls count
	requests, pulls int

	outage   *response // the last response, if the registry was unavailable or rate limited
	failures int       // consecutive outages
}

type response struct {
	releases []versions.Tag
	facts    swarm.ImageFacts
	created  time.Time
	err      error
	at, used time.Time
}

type lookupKind string

const (
	listTags     lookupKind = "tags"
	headManifest lookupKind = "digest"
	pullManifest lookupKind = "manifest"
)

func (l *lookups) releases(ctx context.Context, repository string, since time.Time) ([]versions.Tag, error) {
	r := l.lookUp(ctx, listTags, repository, since, func() (response, int) {
		tags, pages, err := l.registry.Tags(ctx, repository)
		return response{releases: versions.Releases(tags), err: err}, pages
	})
	return r.releases, r.err
}

func (l *lookups) digest(ctx context.Context, image string, since time.Time) (swarm.Digest, error) {
	r := l.lookUp(ctx, headManifest, image, since, func() (response, int) {
		digest, err := l.registry.Digest(ctx, image)
		return response{facts: swarm.ImageFacts{Manifest: digest}, err: err}, 1
	})
	return r.facts.Manifest, r.err
}

// inspect returns an image's digest and platforms, or zero facts if the image does not exist.
func (l *lookups) inspect(ctx context.Context, image, platform string, since time.Time) (swarm.ImageFacts, error) {
	var r response
	if r.facts.Manifest, r.err = l.digest(ctx, image, since); r.err == nil {
		r = l.manifest(ctx, versions.ParseReference(image).Name, r.facts.Manifest, platform, since)
	}
	if errors.Is(r.err, registry.ErrNotFound) {
		return swarm.ImageFacts{}, nil
	}
	return r.facts, r.err
}

func (l *lookups) manifest(ctx context.Context, repository string, digest swarm.Digest, platform string, since time.Time) response {
	pinned := repository + "@" + string(digest)
	return l.lookUp(ctx, pullManifest, pinned, since, func() (response, int) {
		found, err := l.registry.Resolve(ctx, pinned, platform)
		facts := swarm.ImageFacts{Manifest: found.Manifest, Platforms: found.Platforms}
		return response{facts: facts, created: found.Created, err: err}, requestsPerPull
	})
}

// lookUp returns a cached response or calls send, which also returns the number of its requests.
func (l *lookups) lookUp(ctx context.Context, kind lookupKind, image string, since time.Time, send func() (response, int)) response {
	full, err := registry.Normalize(image)
	if err != nil {
		return response{err: err}
	}
	name, key := swarm.RegistryOf(full), string(kind)+" "+full
	h := l.host(name)
	select {
	case h.turn <- struct{}{}:
		defer func() { <-h.turn }()
	case <-ctx.Done():
		return response{err: ctx.Err()}
	}

	now := time.Now()
	if cached := h.responses[key]; cached != nil && cached.valid(kind, since, now) {
		cached.used = now
		return *cached
	}
	if err := h.admit(name, kind, since, now); err != nil {
		return response{err: err}
	}
	r, requests := send()
	if h.requests += requests; ctx.Err() != nil {
		return r
	}
	r.at, r.used = time.Now(), now
	h.responses[key] = &r
	if errors.Is(r.err, registry.ErrUnreachable) {
		h.outage, h.failures = &r, h.failures+1
	} else {
		h.outage, h.failures = nil, 0
	}
	return r
}

func (r *response) valid(kind lookupKind, since, now time.Time) bool {
	if r.err != nil {
		return !r.at.Before(since) && now.Sub(r.at) < time.Hour
	}
	return kind == pullManifest || !r.at.Before(since) // a manifest is immutable
}

// admit returns an error if the registry must not get a request now. The backoff covers registries
// that send no Retry-After header; the registry client's transport enforces that one.
func (h *host) admit(name string, kind lookupKind, since, now time.Time) error {
	if now.Sub(h.window) >= time.Hour {
		h.window, h.requests, h.pulls = now, 0, 0
	}
	hubPull := kind == pullManifest && name == swarm.DockerHub
	switch {
	case h.outage != nil && !h.outage.at.Before(since) && now.Sub(h.outage.at) < backoff.Delay(time.Minute, time.Hour, h.failures-1):
		return fmt.Errorf("checks of %s are paused: %w", name, registry.ErrUnreachable)
	case h.requests >= requestsPerHour, hubPull && h.pulls >= hubPullsPerHour:
		return fmt.Errorf("the hourly request budget for %s is used up; checks continue at %s", name, h.window.Add(time.Hour).UTC().Format("15:04 MST"))
	case hubPull:
		h.pulls++
	}
	return nil
}

func (l *lookups) host(name string) *host {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hosts[name] == nil {
		l.hosts[name] = &host{turn: make(chan struct{}, 1), responses: make(map[string]*response)}
	}
	return l.hosts[name]
}

// evict frees the responses that have not been used for an hour.
func (l *lookups) evict(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, h := range l.hosts {
		select {
		case h.turn <- struct{}{}:
			maps.DeleteFunc(h.responses, func(_ string, r *response) bool { return now.Sub(r.used) > time.Hour })
			<-h.turn
		default:
		}
	}
}
