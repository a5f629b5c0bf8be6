package operations

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/manager/api"
)

// snapshot is what a site serves, and how it is configured.
type snapshot struct {
	observation
	manager  string
	volumes  []api.Volume
	settings map[string]string
}

// identityKeys are the fields of a cluster that say which copy it is, not how it is configured.
var identityKeys = regexp.MustCompile(`(?i)^(id|managers|nodes|pins)$|epoch|rehearsal|restored|superseded`)

// takeSnapshot observes the site whose manager is the first host. The containers come first, so
// that they are those of the moment of the call.
func takeSnapshot(hosts []*lab.Host) snapshot {
	s := snapshot{observation: observation{running: containersOn(hosts)}, manager: hosts[0].Name, settings: map[string]string{}}
	client := newClient(socketOf(hosts[0]))
	defer client.CloseIdleConnections()
	read := func(path string, into any) {
		if err := getJSON(client, path, into); err != nil {
			s.settings[path] = err.Error()
		}
	}
	read("/v1/status", &s.status)
	read("/v1/volumes", &s.volumes)
	var cluster map[string]json.RawMessage
	read("/v1/cluster", &cluster)
	for key, value := range cluster {
		if !identityKeys.MatchString(key) {
			s.settings["the cluster's "+key] = string(value)
		}
	}
	for _, name := range []string{"variables", "grants", "secrets"} {
		var list json.RawMessage
		read("/v1/"+name, &list)
		s.settings["the list of "+name] = strings.TrimSpace(string(list))
	}
	for _, source := range s.status.Sources {
		s.settings["source "+source.ID] = fmt.Sprint(source.URL, " ", source.Environment, " ", source.Poll)
	}
	for _, st := range s.status.Stacks {
		s.settings["stack "+st.Name] = fmt.Sprintf("suspended: %q, stopped: %v", st.Suspended, st.Stopped != nil)
	}
	return s
}

// isSteady reports whether a stack stays as it is until the user acts.
func (o observation) isSteady(stack string) bool {
	return o.atRest(stack) || o.inCanary(stack) || o.stack(stack).Stopped != nil && len(o.of(stack)) == 0
}

// revision describes the revision that status reports for a stack.
func (o observation) revision(stack string) string {
	st := o.stack(stack)
	text := st.Running
	for _, s := range st.Services {
		text += fmt.Sprintf(", %s from %s (%s, scaled: %v)", s.ID, s.Image, s.Manifest, s.Scaled)
	}
	return text
}

// replicas describes a stack's containers as read from the kernel.
func (o observation) replicas(stack string) (specs []string) {
	for _, c := range o.of(stack) {
		specs = append(specs, c.spec())
	}
	slices.Sort(specs)
	return specs
}

// checkpoint is a state backup, with what the site served and what the user expected when it was made.
type checkpoint struct {
	snapshot
	id, head     string
	pulledImages bool // the bucket has them

	noSecret  bool
	grants    map[string]bool
	variables map[string]map[string]string
	passwords map[string]string
	shown     map[string]string
}

// noteStateBackup records the state backup that a command has just made.
func (w *world) noteStateBackup(c *command) {
	if w.sites == nil || c.exit != 0 {
		return
	}
	_, name, _ := strings.Cut(c.text(), "state/")
	cp := &checkpoint{
		snapshot: takeSnapshot(w.sites.hosts(w.nodes)), id: backupTime.FindString(name), head: w.repo.head(), noSecret: w.noSecret,
		grants: maps.Clone(w.grants), variables: cloneVariables(w.variables), passwords: maps.Clone(w.passwords), shown: maps.Clone(w.data.shown),
	}
	var targets []struct{ PulledImages bool }
	w.get("/v1/backup-targets", &targets)
	cp.pulledImages = len(targets) > 0 && targets[0].PulledImages
	// The backup may have either state of a stack that changed while the command ran.
	cp.status.Stacks = slices.Clone(cp.status.Stacks)
	for i, st := range cp.status.Stacks {
		if !slices.Equal(cp.ids(st.Name), w.ids(st.Name)) || cp.revision(st.Name) != w.revision(st.Name) {
			cp.status.Stacks[i].Runtime = api.RuntimeUnknown
		}
	}
	w.sites.checkpoint = cp
}

// cloneVariables keeps it so that the names of a renamed stack share one map.
func cloneVariables(all map[string]map[string]string) map[string]map[string]string {
	clone, byAddress := map[string]map[string]string{}, map[string]map[string]string{}
	for stack, variables := range all {
		address := fmt.Sprintf("%p", variables)
		if byAddress[address] == nil {
			byAddress[address] = maps.Clone(variables)
		}
		clone[stack] = byAddress[address]
	}
	return clone
}

// rewind makes the user expect what they expected at a checkpoint. Git keeps its later commits.
func (w *world) rewind(cp *checkpoint) {
	w.noSecret, w.grants, w.variables, w.passwords = cp.noSecret, maps.Clone(cp.grants), cloneVariables(cp.variables), maps.Clone(cp.passwords)
	w.pushes = nil
	clear(w.outcomes)
	clear(w.planned)
	clear(w.proven)
	clear(w.data.ledgers)
	clear(w.data.contents)
	clear(w.data.expected)
	for _, h := range w.data.histories {
		h.node, h.released = "", true
	}
	w.data.shown = maps.Clone(cp.shown)
}

// mountedBy returns the stack of each service that mounts a volume.
func mountedBy(v api.Volume) (stacks []string) {
	for _, service := range v.Services {
		if !strings.Contains(service, "/") {
			service = v.ID
		}
		stacks = append(stacks, stackOf(service))
	}
	return stacks
}

// recoverable returns the stacks that a restore must bring back without the user's help, given the
// rows in the bucket. It also reports whether those are all stacks and all volumes.
func (cp *checkpoint) recoverable(backups map[string][]string) (stacks []string, all bool) {
	all = true
	lacksData := map[string]bool{}
	for _, v := range cp.volumes {
		if _, saved := backups[storedName(v)]; !saved || len(v.Services) == 0 {
			all = false
			for _, stack := range mountedBy(v) {
				lacksData[stack] = true
			}
		}
	}
	for _, c := range cp.running {
		lacksData[c.stack()] = lacksData[c.stack()] || strings.HasPrefix(c.volume, "/")
	}
	for volume := range backups { // one that is newer than the state waits for its stack
		all = all && slices.ContainsFunc(cp.volumes, func(v api.Volume) bool { return storedName(v) == volume })
	}
	for _, st := range cp.status.Stacks {
		if cp.isSteady(st.Name) && !lacksData[st.Name] {
			stacks = append(stacks, st.Name)
		}
	}
	return stacks, all && len(stacks) == len(cp.status.Stacks)
}

// differences describes how a restored site differs from the checkpoint in some of its stacks.
func (cp *checkpoint) differences(now snapshot, stacks []string) (list []string) {
	for _, stack := range stacks {
		if want, got := cp.revision(stack), now.revision(stack); want != got {
			list = append(list, fmt.Sprintf("%s ran %s, and now runs %s", stack, want, got))
		}
		if want, got := cp.replicas(stack), now.replicas(stack); !slices.Equal(want, got) {
			list = append(list, fmt.Sprintf("%s had the containers %q, and now has %q", stack, want, got))
		}
		for _, v := range cp.volumes { // also those of services that do not run
			isBack := func(other api.Volume) bool {
				return other.ID == v.ID && other.Dropped == nil && other.Hostname == now.manager
			}
			if slices.Contains(mountedBy(v), stack) && !slices.ContainsFunc(now.volumes, isBack) {
				list = append(list, "volume "+v.ID+" is not restored")
			}
		}
	}
	return list
}
