package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/swarm"
)

// Each base backup has a manifest, which also describes its window. No object is ever rewritten, because
// readers of a versioned bucket take an object's oldest version.

const (
	manifestSuffix  = ".json.age"
	maxManifestSize = 64 << 10
)

// ManifestKey returns the key of a base backup's manifest.
func ManifestKey(w continuous.Window, id string) string {
	return Dir(w) + "base/" + id + manifestSuffix
}

// PutManifest adds a complete base backup to the target's catalog.
func PutManifest(ctx context.Context, target *offsite.Target, w continuous.Window, base continuous.Base) error {
	manifest := continuous.Window{
		Volume: w.Volume, ID: w.ID, Stamp: w.Stamp, Epoch: w.Epoch, Began: w.Began, Server: w.Server,
		Bases: []continuous.Base{base}, Skews: w.Skews, Warning: w.Warning,
	}
	_, err := target.Put(ctx, ManifestKey(w, base.ID), offsite.PutOptions{}, func(to io.Writer) error {
		return json.NewEncoder(to).Encode(manifest)
	})
	return err
}

// Manifest returns a window with one of its base backups. Of w, only the volume and the ID count.
func Manifest(ctx context.Context, target *offsite.Target, w continuous.Window, id string) (found continuous.Window, err error) {
	key, data := ManifestKey(w, id), new(manifestBuffer)
	if err := target.Get(ctx, key, offsite.GetOptions{}, data); err != nil {
		return found, err
	}
	if err := json.Unmarshal(data.buf.Bytes(), &found); err != nil {
		return found, fmt.Errorf("read %s: %w", key, err)
	}
	named := len(found.Bases) == 1 && ManifestKey(found, found.Bases[0].ID) == key
	if !named || !Supports(found.Server) {
		return found, fmt.Errorf("read %s: it does not describe a base backup with that name", key)
	}
	return found, nil
}

// Supports reports whether a server has a segment size that PostgreSQL allows, and so keys for its log.
func Supports(s continuous.Server) bool { return s.SegmentSize >= 1<<20 && s.SegmentSize <= 1<<30 }

// manifestBuffer is a buffer of limited size.
type manifestBuffer struct{ buf bytes.Buffer }

// Write implements io.Writer.
func (m *manifestBuffer) Write(p []byte) (int, error) {
	if m.buf.Len()+len(p) > maxManifestSize {
		return 0, errors.New("too large for a manifest")
	}
	return m.buf.Write(p)
}

// Windows returns the windows that have a directory on a target, with only their volume and ID.
func Windows(ctx context.Context, target *offsite.Target, volume swarm.VolumeID) (windows []continuous.Window, err error) {
	dirs, err := target.List(ctx, VolumeDir(volume))
	for _, dir := range dirs {
		if w := (continuous.Window{Volume: volume, ID: path.Base(dir.Key)}); Dir(w) == dir.Key && strings.HasPrefix(w.ID, "window-") {
			windows = append(windows, w)
		}
	}
	return windows, err
}

// Bases returns the IDs of a window's base backups that have an archive, and of those that have a manifest.
func Bases(ctx context.Context, target *offsite.Target, w continuous.Window) (archives, manifests []string, err error) {
	objects, err := target.List(ctx, Dir(w)+"base/")
	for _, object := range objects {
		switch id, _, _ := strings.Cut(path.Base(object.Key), "."); object.Key {
		case BaseKey(w, id):
			archives = append(archives, id)
		case ManifestKey(w, id):
			manifests = append(manifests, id)
		}
	}
	return archives, manifests, err
}

// Refresh returns a window with the newest mark that the target has, unless the record has a later one.
func Refresh(ctx context.Context, target *offsite.Target, w continuous.Window) (continuous.Window, error) {
	if w.Server.SegmentSize == 0 {
		return w, nil
	}
	segments, err := Segments(ctx, target, w)
	if err != nil {
		return w, err
	}
	for _, start := range slices.Backward(segments) {
		chunks, err := Chunks(ctx, target, w, start)
		marked := false
		for _, c := range chunks {
			w.Uploaded, marked = w.Uploaded.Max(c.Mark), marked || !c.Mark.Time.IsZero()
		}
		if marked || err != nil {
			return w, err
		}
	}
	return w, nil
}
