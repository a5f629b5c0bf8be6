package status

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/internal/unprotected"
	"github.com/gitswarm/gitswarm/swarm"
)

var (
	codeDataUnprotected = define(Definition{
		Code: "data-unprotected", Kind: "WARN", Severity: Warning,
		Meaning: "A service has file backups or a standby copy, but its database is in its container, outside its volumes.",
		Remedy:  "Mount a new named volume at the path, and back up that one. The files are copied into it.",
	})
)

// strayDataProblems reports, once per service, the data that its file backups or its standby copy lack.
func (s Snapshot) strayDataProblems() (found []Problem) {
	for _, record := range s.examined() {
		if record.Preview != nil || record.Removing {
			continue
		}
		tasks, reported := s.Tasks[record.Name], make(map[swarm.ServiceID]bool)
		for i := range tasks {
			task := &tasks[i]
			if task.Status.Stray.Path == "" || reported[task.Service] || !task.Status.State.Live() && !record.IsStopped() {
				continue
			}
			content, _ := s.ContentOf(Target(record))
			service, _ := content.Service(task.Service.Name())
			data := unprotected.Data(tasks, task.Service, task.Node)
			if lacking := copiesOfFiles(service); lacking != "" && data.Path != "" {
				found, reported[task.Service] = append(found, strayDataProblem(task.Service, data, lacking)), true
			}
		}
	}
	return found
}

// copiesOfFiles names the copies that a service has of its volumes' files, or returns "". A dump has the data
// wherever it is.
func copiesOfFiles(service swarm.Service) string {
	switch files := service.Backup != nil && !service.Backup.Dumps(); {
	case files && service.Standby != nil:
		return "backups and standby copy"
	case files:
		return "backups"
	case service.Standby != nil:
		return "standby copy"
	}
	return ""
}

func strayDataProblem(service swarm.ServiceID, data swarm.StrayData, lacking string) Problem {
	p := Problem{Code: codeDataUnprotected, Subject: string(service), Service: service}
	p.Text = fmt.Sprintf("its data in %s is in its container, outside its %s", data.Path, lacking)
	options := []Option{{Kind: "place", Text: "Mount a NEW named volume at " + data.Path + ", and back up that one; the files are copied into it"}}
	if data.Only {
		p.Text += "; its named volume is empty"
	}
	p.Advice = &Advice{options}
	return p
}

// strayData returns the main data that a service of the volume has outside its volumes on a node.
func (p *protected) strayData(node swarm.NodeID) swarm.StrayData {
	for _, service := range slices.Concat(p.standbyOf, p.backedUpBy) {
		if data := unprotected.Data(p.Tasks[p.stack.Name], swarm.NewServiceID(p.stack.Name, service.Name), node); data.Path != "" {
			return data
		}
	}
	return swarm.StrayData{}
}

// discountEmptyCopies removes the copies of files from a view if the volume is empty and the data is elsewhere.
func (p *protected) discountEmptyCopies(view *Protection) {
	data := p.strayData(p.volume.Node)
	if !data.Only {
		return
	}
	view.DataOutside, view.Standby = data.Path, nil
	if !slices.ContainsFunc(p.backedUpBy, func(service swarm.Service) bool { return service.Backup.Dumps() }) {
		view.Backup, view.Offsite = nil, nil
	}
	view.Newest = view.Backup
}
