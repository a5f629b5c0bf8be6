package offsite

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// This file defines where volume backups are stored. The names are a storage format, and
// docs/guides/volume-backups.md tells users to rely on them.

// VolumesDir contains all volume backups.
const VolumesDir = "volumes/"

const manifestSuffix = ".json.age"

func volumeDir(volume swarm.VolumeID) string { return VolumesDir + string(volume) + "/" }

// QualifiedID returns the ID under which a cluster records a target's backup if another backup of the volume
// has its ID. Clusters that follow one repository have the same schedules, so they can begin in the same second.
func QualifiedID(id, target string) string { return id + "." + target }

// StoredID returns the ID that a backup has on its target.
func StoredID(backup swarm.Backup) string {
	return strings.TrimSuffix(backup.ID, QualifiedID("", backup.Offsite.Target))
}

// DataKey returns the key of a full backup.
func DataKey(backup swarm.Backup) string {
	extension := ".dump"
	switch {
	case backup.Files:
		extension = ".tar"
	case backup.Type == swarm.Postgres, backup.Type == swarm.MySQL, backup.Type == swarm.MariaDB:
		extension = ".sql"
	}
	return volumeDir(backup.Volume) + StoredID(backup) + extension + ".zst.age"
}

// RepositoryKey returns the location of a volume's restic repository.
func RepositoryKey(volume swarm.VolumeID) string { return volumeDir(volume) + "restic" }

// IsIncremental reports whether a backup is, or is going to be, a restic snapshot.
func IsIncremental(backup swarm.Backup) bool {
	return backup.Offsite.Object == RepositoryKey(backup.Volume)
}

// ContentKey returns the key of the object without which a backup cannot be restored: its data, or
// its restic snapshot.
func ContentKey(backup swarm.Backup) string {
	if backup.Offsite.Snapshot != "" {
		return RepositoryKey(backup.Volume) + "/snapshots/" + path.Base(backup.Offsite.Snapshot)
	}
	return DataKey(backup)
}

// ManifestKey returns the key of a backup's manifest.
func ManifestKey(volume swarm.VolumeID, id string) string {
	return volumeDir(volume) + id + manifestSuffix
}

// PutManifest stores a backup's record. Call it after the data is complete: a backup without a
// manifest is not part of the catalog.
func (t *Target) PutManifest(ctx context.Context, backup swarm.Backup) error {
	backup.ID = StoredID(backup)
	backup.Node, backup.Offsite.Target, backup.Second = "", "", swarm.OffsiteCopy{} // meaningless to another cluster
	data, err := json.MarshalIndent(backup, "", "  ")
	if err != nil {
		return err
	}
	return t.putText(ctx, ManifestKey(backup.Volume, backup.ID), string(data)+"\n")
}

// Manifest returns the record that PutManifest stored.
func (t *Target) Manifest(ctx context.Context, volume swarm.VolumeID, id string) (swarm.Backup, error) {
	key, data := ManifestKey(volume, id), new(manifestBuffer)
	if err := t.Get(ctx, key, GetOptions{}, data); err != nil {
		return swarm.Backup{}, err
	}
	var backup swarm.Backup
	if err := json.Unmarshal(data.buf.Bytes(), &backup); err != nil {
		return swarm.Backup{}, fmt.Errorf("read %s: %w", key, err)
	}
	if backup.Volume != volume || backup.ID != id || !backup.Good() || !backup.Offsite.Stored() {
		return swarm.Backup{}, fmt.Errorf("read %s: it does not describe a complete backup with that name", key)
	}
	return backup, nil
}

// manifestBuffer is a buffer of limited size.
type manifestBuffer struct{ buf bytes.Buffer }

// Write implements io.Writer.
func (m *manifestBuffer) Write(p []byte) (int, error) {
	if m.buf.Len()+len(p) > 64<<10 {
		return 0, errors.New("too large for a manifest")
	}
	return m.buf.Write(p)
}

// Volumes returns the volumes that have a directory on the target.
func (t *Target) Volumes(ctx context.Context) ([]swarm.VolumeID, error) {
	stacks, err := t.List(ctx, VolumesDir)
	if err != nil {
		return nil, err
	}
	var volumes []swarm.VolumeID
	for _, stack := range stacks {
		if !strings.HasSuffix(stack.Key, "/") {
			continue
		}
		dirs, err := t.List(ctx, stack.Key)
		if err != nil {
			return nil, err
		}
		for _, dir := range dirs {
			if name, ok := strings.CutSuffix(dir.Key, "/"); ok {
				volumes = append(volumes, swarm.VolumeID(strings.TrimPrefix(name, VolumesDir)))
			}
		}
	}
	return volumes, nil
}

// Contents lists what a target holds for one volume.
type Contents struct {
	IDs  []string        // backups that have a manifest, oldest first
	Keys map[string]bool // every ContentKey and ManifestKey that exists
}

// Contents lists a volume's backups without reading them.
func (t *Target) Contents(ctx context.Context, volume swarm.VolumeID) (Contents, error) {
	objects, err := t.List(ctx, volumeDir(volume))
	if err != nil {
		return Contents{}, err
	}
	contents := Contents{Keys: make(map[string]bool, len(objects))}
	for _, object := range objects {
		contents.Keys[object.Key] = true
		if id, ok := strings.CutSuffix(path.Base(object.Key), manifestSuffix); ok {
			contents.IDs = append(contents.IDs, id)
		}
	}
	if repository := RepositoryKey(volume) + "/"; contents.Keys[repository] {
		objects, err = t.List(ctx, repository+"snapshots/")
		for _, object := range objects {
			contents.Keys[object.Key] = true
		}
	}
	return contents, err
}

func passwordKey(volume swarm.VolumeID) string { return RepositoryKey(volume) + "-password.age" }

// PutRepositoryPassword stores the password of a volume's repository next to it, unless it is there
// already, so that users can open the repository with the backup key alone.
func (t *Target) PutRepositoryPassword(ctx context.Context, volume swarm.VolumeID, password string) error {
	_, err := t.Stat(ctx, passwordKey(volume))
	if errors.Is(err, fs.ErrNotExist) {
		return t.putText(ctx, passwordKey(volume), password+"\n")
	}
	return err
}

// RepositoryURL returns the name by which restic knows a volume's repository.
func (t *Target) RepositoryURL(volume swarm.VolumeID) string {
	return "s3:" + t.client.EndpointURL().JoinPath(t.bucket(), t.object(RepositoryKey(volume))).String()
}
