package offsite

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// markerKey names the marker, which is not encrypted.
const markerKey = "gitswarm.json"

const probePrefix = "probe-"

// The versions of the bucket's layout. They differ only in the marker's epoch. Builds that would
// ignore it refuse the second version, so they cannot write to the bucket of their successor.
const (
	formatWithoutEpoch = 1
	format             = 2
)

// Errors for a location that holds other backups.
var (
	ErrWrongKey     = errors.New("the backups there are encrypted with a different key")
	ErrOtherCluster = errors.New("another cluster writes its backups there")
)

// SupersededError means that a later epoch of the same cluster writes to a location.
type SupersededError struct{ By swarm.Epoch }

// Error implements error.
func (e *SupersededError) Error() string {
	return "this cluster was superseded by a copy that was restored at " + e.By.Began().Format("2006-01-02 15:04 MST")
}

// Marker records which cluster writes to a location, and with which key.
type Marker struct {
	Format    int    `json:"format"`
	Cluster   string `json:"cluster"`
	Recipient string `json:"recipient"`

	Epoch swarm.Epoch `json:"epoch,omitempty"`
}

// Marker returns the location's marker. The error matches fs.ErrNotExist if no cluster has claimed
// the location, and ErrWrongKey if the marker names another key than the target's.
func (t *Target) Marker(ctx context.Context) (Marker, error) {
	data, err := t.readNewest(ctx, markerKey, func(data []byte) bool {
		var marker Marker
		return json.Unmarshal(data, &marker) == nil && marker.Format > 0 && marker.Recipient == t.Recipient()
	})
	if err != nil {
		return Marker{}, err
	}
	var marker Marker
	switch location := URL(t.access.Bucket); {
	case json.Unmarshal(data, &marker) != nil || marker.Format < 1:
		return Marker{}, fmt.Errorf("%s/%s was not written by gitswarm; check the location and the endpoint", location, markerKey)
	case marker.Format > format:
		return marker, fmt.Errorf("%s was written by a newer version of gitswarm; run `gitswarm cluster upgrade`", location)
	case marker.Recipient != t.Recipient():
		return marker, fmt.Errorf("%s: %w (public key %s)", location, ErrWrongKey, marker.Recipient)
	}
	return marker, nil
}

// Claim verifies that an epoch of a cluster may write to and delete from the location. It writes
// the marker if there is none, or if that names an earlier epoch. Call it before each backup or
// deletion, because another cluster or a later epoch may have taken the location over.
func (t *Target) Claim(ctx context.Context, cluster string, epoch swarm.Epoch) error {
	switch marker, err := t.Marker(ctx); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case marker.Cluster != cluster:
		return fmt.Errorf("%s: %w (cluster ID %s)", URL(t.access.Bucket), ErrOtherCluster, marker.Cluster)
	case marker.Epoch > epoch:
		return &SupersededError{By: marker.Epoch}
	case marker.Epoch == epoch:
		return nil
	}
	return t.TakeOver(ctx, cluster, epoch)
}

// TakeOver writes the marker unconditionally. The previous cluster's next Claim fails.
func (t *Target) TakeOver(ctx context.Context, cluster string, epoch swarm.Epoch) error {
	marker := Marker{Format: format, Cluster: cluster, Recipient: t.Recipient(), Epoch: epoch}
	if epoch == "" {
		marker.Format = formatWithoutEpoch
	}
	data, err := json.Marshal(marker)
	if err != nil {
		return err
	}
	return t.putBytes(ctx, markerKey, append(data, '\n'))
}

// Probe writes, reads, lists and deletes a small object. If the bucket locks new objects, the
// object remains and Probe returns the duration of the lock.
func (t *Target) Probe(ctx context.Context) (lock time.Duration, err error) {
	content := rand.Text()
	key := probePrefix + content + ".age"
	if err := t.putText(ctx, key, content); err != nil {
		return 0, err
	}
	var read strings.Builder
	if err = t.Get(ctx, key, GetOptions{}, &read); err == nil && read.String() != content {
		err = fmt.Errorf("read %s: the content differs from what was written", key)
	}
	if err == nil {
		_, err = t.List(ctx, "")
	}
	deleteErr := t.Delete(ctx, key)
	if locked, ok := errors.AsType[*LockedError](deleteErr); ok {
		return time.Until(locked.Until), err
	}
	if err != nil {
		return 0, err
	}
	return 0, deleteErr
}

// DeleteProbes deletes the objects that Probe had to leave behind, once their locks have ended.
func (t *Target) DeleteProbes(ctx context.Context) error {
	objects, err := t.List(ctx, "")
	for _, object := range objects {
		if err == nil && isProbe(object.Key) && time.Since(object.Modified) > time.Hour {
			err = t.Delete(ctx, object.Key)
			if _, locked := errors.AsType[*LockedError](err); locked {
				err = nil
			}
		}
	}
	return err
}

var isProbe = regexp.MustCompile(`^` + probePrefix + `[A-Z2-7]{26,}\.age$`).MatchString

// Ping verifies that the target responds and accepts the credentials.
func (t *Target) Ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, t.timeout/2, &StorageError{Op: "connect to " + URL(t.access.Bucket), Err: os.ErrDeadlineExceeded})
	defer cancel()
	_, err := t.Marker(ctx)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (t *Target) putText(ctx context.Context, key, text string) error {
	_, err := t.Put(ctx, key, PutOptions{}, func(to io.Writer) error {
		_, err := io.WriteString(to, text)
		return err
	})
	return err
}
