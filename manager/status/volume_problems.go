package status

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// volumeProblems reports volumes that are in use but whose directory does not contain the expected
// data.
func (s Snapshot) volumeProblems() []Problem {
	var found []Problem
	for _, volume := range s.Volumes {
		if volume.Fault == "" {
			continue
		}
		if view := s.VolumeOf(volume); len(view.Services) > 0 {
			problem := Problem{Code: codeVolumeFaulty, Stack: swarm.ServiceID(view.Services[0]).Stack(), Node: view.Hostname, Subject: view.ID}
			problem.origin = &origin{reason: "volume_" + string(volume.Fault), services: s.references().Services(volume.ID)}
			problem.Text, problem.Action, problem.Advice = s.volumeRemedy(volume)
			problem.Text = "on " + view.Hostname + " " + volume.Fault.Describe() + ". " + problem.Text
			found = append(found, problem)
		}
	}
	return found
}

// volumeRemedy returns the recovery options for a faulty volume and a suggested command that
// deletes no data.
func (s Snapshot) volumeRemedy(volume swarm.KeptVolume) (text string, next Action, advice *Advice) {
	disk, exists := s.volumeReport(volume.Node).Find(volume.ID)
	wait := Option{Kind: "wait", Text: "Put its directory back (is a disk not mounted?): no data is lost"}
	text, next = "Put its directory back (is a disk not mounted?). There is no other usable copy", inspectVolume(s.shown(volume.ID))
	list := s.copiesOf(volume.ID)
	if best, ok := alternatives(list, volume).Usable().Newest(); ok {
		text, next = "Put its directory back or restore "+best.Describe(), s.restoreAction(list, volume, best)
	}
	if to := s.node(disk.MovedTo); to.ID != "" && to.State != swarm.NodeReady {
		wait = newOption("wait", "Start "+s.Hostname(to.ID)+", which has the newer data", inspectNode(s.nodeArgument(to.ID)))
		text, next = wait.Text, wait.Action
	}
	options := append([]Option{wait}, s.recoveryOptions(volume)...)
	if exists && len(list.Named(string(copies.Found), volume.Node)) == 0 { // files without an identity are not a known copy
		adopt := "gitswarm volume adopt " + s.shown(volume.ID) + " --node " + s.nodeArgument(volume.Node)
		options = slices.Insert(options, len(options)-1, newOption("adopt", "Use the files that are there now, as they are", commandOnly(adopt)))
	}
	return text, next, &Advice{options}
}

func (s Snapshot) volumeReport(id swarm.NodeID) *swarm.VolumeReport {
	for i := range s.Nodes {
		if s.Nodes[i].ID == id {
			return s.Nodes[i].Description.Volumes
		}
	}
	return nil
}

// UnrecordedVolumes returns the volume directories that exist on nodes but are not recorded in the
// cluster state. Only directories that are marked with a volume UID count.
func (s Snapshot) UnrecordedVolumes() []Volume {
	type copyKey struct {
		volume swarm.VolumeID
		node   swarm.NodeID
	}
	recorded := make(map[copyKey]bool, len(s.Volumes))
	for _, v := range s.Volumes {
		recorded[copyKey{v.ID, v.Node}] = true
		if hold := s.holdOn(v); hold.Operation == ownership.Move {
			recorded[copyKey{v.ID, hold.To}] = true
		}
	}
	var found []Volume
	for _, node := range s.Nodes {
		if node.Description.Volumes == nil {
			continue
		}
		for _, disk := range node.Description.Volumes.Copies {
			if disk.Stamp.UID != "" && !recorded[copyKey{disk.ID, node.ID}] {
				found = append(found, Volume{
					ID: s.shown(disk.ID), Node: string(node.ID), Hostname: s.Hostname(node.ID), Created: disk.Stamp.Created,
					UID: disk.Stamp.UID, Generation: disk.Stamp.Generation, Unrecorded: true, State: "unrecorded", Size: s.sizeOf(disk.ID, node.ID),
				})
			}
		}
	}
	return found
}
