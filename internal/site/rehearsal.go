package site

import (
	"context"
	"crypto/rand"
	"io"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/site/recovery"
	"github.com/gitswarm/gitswarm/manager/backup"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/certificates"
	"github.com/gitswarm/gitswarm/manager/restore"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Bootstrap creates the record of a new cluster.
type Bootstrap func(id string, settings swarm.ClusterSettings, secretName []byte, now time.Time) (swarm.Cluster, error)

// RehearseFile is like restore.Backup, but makes a trial copy of the cluster.
func RehearseFile(ctx context.Context, from io.Reader, key backup.Key, place restore.Place, bootstrap Bootstrap) (restore.Restored, error) {
	return restore.Site(ctx, from, key, place, func(_ backup.Header, view *store.View, _ *blobs.Blobs) (site store.Site, err error) {
		for _, target := range view.BackupTargets() {
			target.ReadOnly = true
			site.Commands = append(site.Commands, store.Command{By: By, PutBackupTarget: &target})
		}
		site.Rehearsal, err = rehearsalOf(view, bootstrap, place.Now.UTC().Round(0))
		return site, err
	})
}

// rehearsalOf returns the record of a trial copy of a cluster. With its own ID, CA and join tokens,
// the copy can neither admit the original's nodes nor claim its backup targets.
func rehearsalOf(view *store.View, bootstrap Bootstrap, now time.Time) (*swarm.Cluster, error) {
	original, _ := view.Cluster()
	settings := original.Settings
	settings.Certificates.Directory = certificates.Off
	settings.FloatingIP = swarm.FloatingIPSettings{} // the original still holds the address
	settings.API.Domain = ""                         // and the domain
	trial, err := bootstrap(recovery.RehearsalPrefix+strings.ToLower(rand.Text()[:8]), settings, original.SecretName, now)
	trial.UnlockKey, trial.Version, trial.KeyEdition, trial.Rehearsal = original.UnlockKey, original.Version, original.KeyEdition, true
	return &trial, err
}
