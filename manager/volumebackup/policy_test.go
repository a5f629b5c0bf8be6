package volumebackup

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func at(text string) time.Time {
	t, err := time.Parse("2006-01-02 15:04", text)
	if err != nil {
		panic(err)
	}
	return t
}

// history builds backups from lines such as "2026-12-20 03:15 good", "… failed" and "… runs". Each
// backup takes one minute.
func history(lines ...string) []swarm.Backup {
	var backups []swarm.Backup
	for _, line := range lines {
		when, outcome := line[:16], line[17:]
		b := swarm.Backup{Began: at(when), ID: swarm.NewBackupID(at(when)), Ended: at(when).Add(time.Minute)}
		switch outcome {
		case "failed":
			b.Problem = "pg_dump exited with 1"
		case "runs":
			b.Ended = time.Time{}
		}
		backups = append(backups, b)
	}
	return backups
}

func TestDueFollowsSchedule(t *testing.T) {
	files := swarm.BackupPolicy{Schedule: "15 3 * * *"}
	nightly := files
	nightly.Command = []string{"pg_dump"}
	for name, tt := range map[string]struct {
		policy  swarm.BackupPolicy
		backups []swarm.Backup
		want    string
	}{
		"first dump is due immediately":            {nightly, nil, "2026-12-20 12:00"},
		"first file backup waits for the schedule": {files, nil, "2026-12-21 03:15"},
		"later backups follow the schedule":        {nightly, history("2026-12-20 14:00 good"), "2026-12-21 03:15"},
		"failure is retried":                       {nightly, history("2026-12-20 03:15 good", "2026-12-21 03:15 failed"), "2026-12-21 03:31"},
		"schedule comes before the retry":          {swarm.BackupPolicy{Schedule: "*/5 * * * *"}, history("2026-12-21 03:15 failed"), "2026-12-21 03:20"},
		"no schedule":                              {swarm.BackupPolicy{}, nil, "0001-01-01 00:00"},
	} {
		if got := Due(tt.policy, tt.backups, at("2026-12-20 12:00")); !got.Equal(at(tt.want)) {
			t.Errorf("%s: due at %s, want %s", name, got, tt.want)
		}
	}
}

func TestRetentionKeepsNewestGoodBackup(t *testing.T) {
	now := at("2026-12-21 12:00")
	for name, tt := range map[string]struct {
		policy  swarm.BackupPolicy
		backups []swarm.Backup
		expired string
	}{
		"count limit":              {swarm.BackupPolicy{Keep: 2}, history("2026-12-18 03:15 good", "2026-12-19 03:15 good", "2026-12-20 03:15 good", "2026-12-21 03:15 good"), "20261219 20261218"},
		"age limit":                {swarm.BackupPolicy{KeepFor: 48 * time.Hour}, history("2026-12-18 03:15 good", "2026-12-20 03:15 good"), "20261218"},
		"last good backup is kept": {swarm.BackupPolicy{KeepFor: time.Hour}, history("2026-11-18 03:15 good", "2026-12-21 03:15 failed"), ""},
		"failures do not count":    {swarm.BackupPolicy{Keep: 1}, history("2026-12-20 03:15 good", "2026-12-21 03:15 failed"), ""},
		"failure is kept while the next backup runs": {swarm.BackupPolicy{Keep: 1}, history("2026-12-20 03:15 good", "2026-12-21 03:15 failed", "2026-12-21 04:15 runs"), ""},
		"failure expires after a good backup":        {swarm.BackupPolicy{Keep: 7}, history("2026-12-20 03:15 good", "2026-12-21 03:15 failed", "2026-12-21 04:15 good"), "20261221"},
	} {
		var expired []string
		for _, b := range Expired(tt.policy, tt.backups, now) {
			expired = append(expired, b.ID[:8])
		}
		if got := strings.Join(expired, " "); got != tt.expired {
			t.Errorf("%s: expired %q, want %q", name, got, tt.expired)
		}
	}
}

func TestChoosePrefersAnotherNode(t *testing.T) {
	node := func(id swarm.NodeID, change func(*swarm.Node)) swarm.Node {
		n := swarm.Node{ID: id, State: swarm.NodeReady, Availability: swarm.NodeActive, Description: swarm.NodeDescription{Level: swarm.Level}}
		if change != nil {
			change(&n)
		}
		return n
	}
	w1, w2, w3 := node("w1", nil), node("w2", nil), node("w3", nil)
	down := node("w2", func(n *swarm.Node) { n.State = swarm.NodeDown })
	full := node("w2", func(n *swarm.Node) { n.Description.LowSpace = "1 GB" })
	older := node("w2", func(n *swarm.Node) { n.Description.Level = 9 })
	kept := []swarm.Backup{{Node: "w2", Size: 5}}
	for name, tt := range map[string]struct {
		nodes []swarm.Node
		all   []swarm.Backup
		want  swarm.NodeID
	}{
		"another node":                    {[]swarm.Node{w1, w2, w3}, nil, "w2"},
		"fewest backup bytes":             {[]swarm.Node{w1, w2, w3}, kept, "w3"},
		"skips a down node":               {[]swarm.Node{w1, down, w3}, nil, "w3"},
		"avoids a full node":              {[]swarm.Node{w1, full, w3}, nil, "w3"},
		"skips an older build":            {[]swarm.Node{w1, older, w3}, nil, "w3"},
		"falls back to the volume's node": {[]swarm.Node{w1, down}, nil, "w1"},
		"no eligible node":                {[]swarm.Node{down}, nil, ""},
	} {
		before := slices.Clone(tt.nodes)
		if got := Choose(tt.nodes, "w1", tt.all); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
		if len(before) != len(tt.nodes) || before[0].ID != tt.nodes[0].ID {
			t.Errorf("%s: the nodes slice was modified", name)
		}
	}
}

func TestSharedVolumeRetentionIsPerService(t *testing.T) {
	backups := history("2026-12-18 03:15 good", "2026-12-19 03:15 good", "2026-12-20 03:15 good", "2026-12-21 03:15 good")
	for i, service := range []swarm.ServiceID{"gone/db", "shop/db", "wiki/files", "shop/db"} {
		backups[i].Volume, backups[i].Service = "/media", service
	}
	makers := backupMakers{"/media": {"shop/db", "wiki/files"}}
	for service, want := range map[swarm.ServiceID]string{"shop/db": "[20261219-031500 20261218-031500]", "wiki/files": "[20261218-031500]"} {
		var removed []string
		for _, b := range Expired(swarm.BackupPolicy{Keep: 1}, excludeOtherServices(backups, service, makers), at("2026-12-21 12:00")) {
			removed = append(removed, b.ID)
		}
		if got := fmt.Sprint(removed); got != want {
			t.Errorf("%s: expired %s, want %s", service, got, want)
		}
	}
}
