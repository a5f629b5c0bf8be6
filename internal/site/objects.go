package site

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/offsite"
)

// A state backup is stored as state/TIME-CLUSTER.gsb.
const (
	stateDir    = "state/"
	stateSuffix = ".gsb"
	idLayout    = "20060102-150405"
)

// Retention: the newest backups, and the newest one of each recent hour and day that has any.
const (
	keepLast   = 10
	keepHourly = 24
	keepDaily  = 30
)

// State is a backup of a cluster's state on a target. Only its contents are authenticated.
type State struct {
	Taken   time.Time // in whole seconds
	Cluster string
	Size    int64
}

// ID returns the name by which users choose the backup.
func (s State) ID() string { return s.Taken.UTC().Format(idLayout) }

func (s State) key() string { return stateDir + s.ID() + "-" + s.Cluster + stateSuffix }

// List returns the state backups on a target, newest first.
func List(ctx context.Context, target *offsite.Target) ([]State, error) {
	objects, err := target.List(ctx, stateDir)
	if err != nil {
		return nil, err
	}
	var states []State
	for _, object := range slices.Backward(objects) {
		name, ok := strings.CutSuffix(strings.TrimPrefix(object.Key, stateDir), stateSuffix)
		if !ok || len(name) <= len(idLayout) || name[len(idLayout)] != '-' {
			continue
		}
		if taken, err := time.Parse(idLayout, name[:len(idLayout)]); err == nil {
			states = append(states, State{Taken: taken, Cluster: name[len(idLayout)+1:], Size: object.Size})
		}
	}
	return states, nil
}

// expired returns the backups to delete once newest is stored. The list is sorted newest first.
// Backups of other clusters, and those dated after newest, are neither counted nor deleted.
func expired(states []State, newest State) []State {
	var old []State
	hours, days, seen := map[time.Time]bool{}, map[time.Time]bool{}, 0
	firstOf := func(periods map[time.Time]bool, period time.Time, limit int) bool {
		if periods[period] || len(periods) == limit {
			return false
		}
		periods[period] = true
		return true
	}
	for _, state := range states {
		if state.Cluster != newest.Cluster || state.Taken.After(newest.Taken) {
			continue
		}
		seen++
		hourly := firstOf(hours, state.Taken.Truncate(time.Hour), keepHourly)
		daily := firstOf(days, state.Taken.Truncate(24*time.Hour), keepDaily)
		if seen > keepLast && !hourly && !daily {
			old = append(old, state)
		}
	}
	return old
}
