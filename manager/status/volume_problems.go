package status

import (
	"fmt"
	"slices"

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
			problem.Text, problem.Command, problem.Advice = s.volumeRemedy(volume)
			problem.Text = "on " + view.Hostname + " " + volume.Fault.Describe() + ". " + problem.Text
			found = append(found, problem)
		}
	}
	return found
}

// volumeRemedy returns the recovery options for a faulty volume and a suggested command that
// deletes no data.
func (s Snapshot) volumeRemedy(volume swarm.KeptVolume) (text, command string, advice *Advice) {
	name := s.shown(volume.ID)
	disk, exists := s.volumeReport(volume.Node).Find(volume.ID)
	lastResort := fmt.Sprintf("run `%s` to start with an EMPTY volume", s.releaseOption(volume).Command)
	if exists {
		lastResort = fmt.Sprintf("run `gitswarm volume adopt %s --node %s` to use these files as they are", name, s.Hostname(volume.Node))
	}
	last := s.releaseOption(volume)
	if exists {
		last = Option{"adopt", "As a last resort, use these files as they are", fmt.Sprintf("gitswarm volume adopt %s --node %s", name, s.Hostname(volume.Node))}
	}
	copies := s.copyOptions(volume, last)
	possible := slices.IndexFunc(copies, func(o Option) bool { return o.Command != "" && o != last })
	if to := s.node(disk.MovedTo); to.ID != "" && to.State != swarm.NodeReady {
		newer := s.Hostname(to.ID)
		wait := Option{"wait", "Start " + newer + ", which has the newer data", "gitswarm node inspect " + newer}
		if possible < 0 {
			return wait.Text + ". If it is permanently lost, " + lastResort, wait.Command, nil
		}
		return "The volume was moved to " + newer, wait.Command, &Advice{slices.Concat([]Option{wait}, copies)}
	}
	if others := swarm.UnrecordedCopies(volume.ID, s.Nodes, s.Volumes); len(others) > 0 {
		other := s.Hostname(others[0].Node)
		return fmt.Sprintf("Node %s has a volume with that name. To use it, run `gitswarm volume adopt %s --node %[1]s`", other, name), "gitswarm volume ls", nil
	}
	if possible < 0 {
		return "Put its directory back (is a disk not mounted?). There is no usable backup; as a last resort, " + lastResort, "gitswarm volume inspect " + name, nil
	}
	wait := Option{Kind: "wait", Text: "Put its directory back (is a disk not mounted?): no data is lost"}
	text = "Put its directory back or restore a backup"
	if copies[possible].Kind == "failover" {
		text = "Put its directory back or fail over"
	}
	return text, copies[possible].Command, &Advice{slices.Concat([]Option{wait}, copies)}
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
					UID: disk.Stamp.UID, Generation: disk.Stamp.Generation, Unrecorded: true,
				})
			}
		}
	}
	return found
}
