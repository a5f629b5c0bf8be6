package registry

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/gitswarm/gitswarm/internal/dbupgrade"
	"github.com/gitswarm/gitswarm/swarm"
)

// What docker does where an image's health check is silent.
const (
	defaultInterval      = 30 * time.Second
	defaultTimeout       = 30 * time.Second
	defaultStartInterval = 5 * time.Second
	defaultRetries       = 3
)

const (
	maxPlatforms = 1000 // manifests in one index
	maxNesting   = 3    // indexes inside indexes
)

// read fetches a manifest and the configuration of one platform.
func (c *Client) read(ctx context.Context, ref name.Digest, platform v1.Platform, depth int) (Image, error) {
	puller, err := c.puller(ctx, ref.Context())
	if err != nil {
		return Image{}, err
	}
	top, err := puller.Get(ctx, ref)
	if err != nil {
		return Image{}, err
	}
	c.cacheManifest(top)

	switch {
	case top.MediaType.IsImage():
		config, err := c.config(ctx, ref, top.Manifest)
		if err != nil {
			return Image{}, err
		}
		image := config.image()
		image.Platforms = []string{config.platform()}
		return image, nil
	case top.MediaType.IsIndex():
		index, err := v1.ParseIndexManifest(bytes.NewReader(top.Manifest))
		if err != nil {
			return Image{}, fmt.Errorf("invalid image index: %w", err)
		}
		return c.readIndex(ctx, ref, index, platform, depth)
	}
	return Image{}, fmt.Errorf("unsupported media type %.100q: push the image again with a current tool", top.MediaType)
}

// readIndex reads the configuration of the image that fits the platform best.
func (c *Client) readIndex(ctx context.Context, ref name.Digest, index *v1.IndexManifest, platform v1.Platform, depth int) (Image, error) {
	if len(index.Manifests) > maxPlatforms {
		return Image{}, fmt.Errorf("its index has %d entries, the limit is %d", len(index.Manifests), maxPlatforms)
	}
	platforms := map[string]bool{}
	var chosen *v1.Descriptor
	for i, entry := range index.Manifests {
		if entry.Platform == nil || entry.Platform.OS == "unknown" || !entry.MediaType.IsImage() {
			continue // an attestation, or an artifact
		}
		platforms[platformName(*entry.Platform)] = true
		if chosen == nil || entry.Platform.Satisfies(platform) && !chosen.Platform.Satisfies(platform) {
			chosen = &index.Manifests[i]
		}
	}
	// The platform of an entry is optional (OCI image index specification). Nodes pull the first
	// entry without one if no other fits them, so its own configuration decides.
	unlabelled := slices.IndexFunc(index.Manifests, func(entry v1.Descriptor) bool { return entry.Platform == nil })
	if unlabelled >= 0 && depth < maxNesting && (chosen == nil || !chosen.Platform.Satisfies(platform)) {
		image, err := c.read(ctx, ref.Context().Digest(index.Manifests[unlabelled].Digest.String()), platform, depth+1)
		if err != nil && chosen == nil {
			return Image{}, err
		}
		runnable := err == nil && !slices.Contains(image.Platforms, "/") && !slices.Contains(image.Platforms, "unknown/unknown")
		if runnable && (chosen == nil || slices.Contains(image.Platforms, platformName(platform))) {
			image.Platforms = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(image.Platforms, maps.Keys(platforms)))))
			return image, nil
		}
	}
	if chosen == nil {
		return Image{}, fmt.Errorf("%w: its index has no image for any platform", ErrNotFound)
	}

	one := ref.Context().Digest(chosen.Digest.String())
	puller, err := c.puller(ctx, ref.Context())
	if err != nil {
		return Image{}, err
	}
	manifest, err := puller.Get(ctx, one)
	if err != nil {
		return Image{}, err
	}
	c.cacheManifest(manifest)
	config, err := c.config(ctx, one, manifest.Manifest)
	if err != nil {
		return Image{}, err
	}
	image := config.image()
	image.Platforms = slices.Sorted(maps.Keys(platforms))
	return image, nil
}

// config fetches the configuration that a manifest names; its digest is checked.
func (c *Client) config(ctx context.Context, ref name.Digest, manifest []byte) (imageConfig, error) {
	parsed, err := v1.ParseManifest(bytes.NewReader(manifest))
	if err != nil {
		return imageConfig{}, fmt.Errorf("invalid image manifest: %w", err)
	}
	if parsed.Config.Size > maxAnswer {
		return imageConfig{}, errTooLarge
	}
	if _, err := parseDigest(parsed.Config.Digest.String()); err != nil {
		return imageConfig{}, fmt.Errorf("image configuration: %w", err)
	}

	puller, err := c.puller(ctx, ref.Context())
	if err != nil {
		return imageConfig{}, err
	}
	layer, err := puller.Layer(ctx, ref.Context().Digest(parsed.Config.Digest.String()))
	if err != nil {
		return imageConfig{}, err
	}
	r, err := layer.Compressed() // verified as it is read
	if err != nil {
		return imageConfig{}, err
	}
	defer r.Close()
	data, err := io.ReadAll(r)
	if err != nil {
		return imageConfig{}, err
	}
	var config imageConfig
	if err := json.Unmarshal(data, &config); err != nil {
		return imageConfig{}, fmt.Errorf("invalid image configuration: %w", err)
	}
	return config, nil
}

// imageConfig is what of an image's configuration concerns us.
type imageConfig struct {
	OS           string `json:"os"`
	Architecture string `json:"architecture"`
	Created      any    `json:"created"` // a malformed date must not make the image unusable
	Config       struct {
		Healthcheck  *healthConfig       `json:"Healthcheck"`
		Shell        []string            `json:"Shell"`
		Env          []string            `json:"Env"`
		StopSignal   string              `json:"StopSignal"`
		ExposedPorts map[string]struct{} `json:"ExposedPorts"`
		Volumes      map[string]struct{} `json:"Volumes"`
	} `json:"config"`
}

// healthConfig is docker's, durations in nanoseconds.
type healthConfig struct {
	Test          []string
	Interval      time.Duration
	Timeout       time.Duration
	StartPeriod   time.Duration
	StartInterval time.Duration
	Retries       int
}

func (c imageConfig) platform() string {
	return platformName(v1.Platform{OS: c.OS, Architecture: c.Architecture})
}

// platformName is "linux/amd64": as a node describes itself, which knows no variants.
func platformName(p v1.Platform) string {
	if p.OS == "" { // not a runnable image
		return "/" + p.Architecture
	}
	return swarm.Platform{OS: p.OS, Arch: p.Architecture}.Name()
}

func (c imageConfig) image() Image {
	database, major, dataDir := dbupgrade.Declared(c.Config.Env)
	date, _ := c.Created.(string)
	created, _ := time.Parse(time.RFC3339, date)
	return Image{
		Created:      created,
		Health:       c.health(),
		StopSignal:   c.Config.StopSignal,
		ExposedPorts: slices.Sorted(maps.Keys(c.Config.ExposedPorts)),
		Volumes:      slices.Sorted(maps.Keys(c.Config.Volumes)),
		Env:          c.variables(),
		Database:     database,
		Major:        major,
		DataDir:      dataDir,
	}
}

// variables returns the names of the image's environment variables, sorted.
func (c imageConfig) variables() (names []string) {
	for _, entry := range c.Config.Env {
		name, _, _ := strings.Cut(entry, "=")
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// health is the image's own check, and the shell that runs a check's line, whoever
// wrote that: an image that has a SHELL and no check gives the shell alone.
func (c imageConfig) health() *swarm.Healthcheck {
	check := c.Config.Healthcheck.check()
	if len(c.Config.Shell) == 0 {
		return check
	}
	if check == nil {
		check = &swarm.Healthcheck{}
	}
	check.ImageShell = c.Config.Shell
	return check
}

// check translates a health check; none, an empty one and "NONE" are nil.
func (h *healthConfig) check() *swarm.Healthcheck {
	if h == nil || len(h.Test) < 2 {
		return nil
	}
	check := swarm.Healthcheck{
		Interval:      orDefault(h.Interval, defaultInterval),
		Timeout:       orDefault(h.Timeout, defaultTimeout),
		Retries:       h.Retries,
		StartPeriod:   max(h.StartPeriod, 0),
		StartInterval: orDefault(h.StartInterval, defaultStartInterval),
	}
	if check.Retries <= 0 {
		check.Retries = defaultRetries
	}
	switch h.Test[0] {
	case "CMD":
		check.Test = slices.Clone(h.Test[1:])
	case "CMD-SHELL":
		check.Test, check.Shell = []string{h.Test[1]}, true
	default:
		return nil
	}
	return &check
}

func orDefault(d, otherwise time.Duration) time.Duration {
	if d <= 0 {
		return otherwise
	}
	return d
}
