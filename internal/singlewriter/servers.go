package singlewriter

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/swarm"
)

// Servers is the database servers that a stack would run.
type Servers struct {
	Stack    *swarm.Stack // with the secret parts of its specs, which include their commands
	Replicas func(*swarm.Service) int
	Nodes    []swarm.Node
	Tasks    []swarm.Task       // of the stack as it is now
	Volumes  []swarm.KeptVolume // likewise
}

// A Conflict is a service whose server would open the files of another.
type Conflict struct {
	Service string
	Key     string // of the service in its Compose file
	Text    string
}

// Refusal returns the conflict as a finding. The function place locates a key of a service in its Compose file.
func (c Conflict) Refusal(place func(service, key string) (file string, line int)) swarm.Finding {
	f := swarm.Finding{Rule: "services." + c.Service + "." + c.Key, Class: swarm.Refused, Service: c.Service, Text: c.Text}
	f.File, f.Line = place(c.Service, c.Key)
	return f
}

type server struct {
	dbserver.Server
	service *swarm.Service
	files   []dbserver.Files
}

// Conflicts returns the services that would be a second server on a database's files. Servers that have
// separate files already are left alone, and so are pre_start steps, which run while their service is stopped.
func (s Servers) Conflicts() (conflicts []Conflict) {
	var earlier []server
	for i := range s.Stack.Services {
		service := &s.Stack.Services[i]
		found, _ := dbserver.Of(service)
		next := server{found, service, found.Files(s.Stack.Name)}
		runs := s.Replicas(service) > 0 || service.Mode.PerNode() || service.Schedule.Line != ""
		if len(next.files) == 0 || service.PreStart != nil || !runs {
			continue
		}
		if text := s.amongReplicas(next); text != "" {
			conflicts = append(conflicts, Conflict{service.Name, "deploy", text})
		}
		for _, other := range earlier {
			if text := s.between(next, other); text != "" {
				conflicts = append(conflicts, Conflict{service.Name, "volumes", text})
				break
			}
		}
		earlier = append(earlier, next)
	}
	return conflicts
}

func (s Servers) amongReplicas(db server) string {
	service, replicas := db.service, s.Replicas(db.service)
	for _, files := range db.files {
		ownNodes := service.Mode.PerNode() || service.MaxPerNode == 1
		remedy := "keep one replica, or set x-gitswarm.quorum if they form a cluster"
		switch {
		case files.Varies("Task"), ownNodes && files.Varies("Node"), replicas < 2 && !service.Mode.PerNode():
			continue
		case files.Remote():
			remedy = "keep one replica, or put {{.Task.Slot}} in the mount's subpath"
		case ownNodes, service.Quorum != "", s.separateCopies(db, files) >= replicas:
			continue
		}
		return fmt.Sprintf("%s would run several %s servers on %s, which corrupts the database; %s",
			service.Name, db.Product, files, remedy)
	}
	return ""
}

// separateCopies returns on how many nodes the replicas of a service have the files now.
func (s Servers) separateCopies(db server, files dbserver.Files) int {
	if files.Mount.Kind != swarm.MountVolume {
		return len(s.nodesOf(db.service))
	}
	id := swarm.NewVolumeID(s.Stack.Name, files.Mount.Source)
	return len(slices.DeleteFunc(slices.Clone(s.Volumes), func(v swarm.KeptVolume) bool { return v.ID != id || !v.Current() }))
}

// nodesOf returns the nodes on which a service has live replicas.
func (s Servers) nodesOf(service *swarm.Service) (nodes []swarm.NodeID) {
	for _, t := range s.Tasks {
		stays := t.Run == nil && t.Node != "" && t.Status.State.Live() && t.Desired <= swarm.DesiredRun
		if stays && t.Service.Name() == service.Name && !slices.Contains(nodes, t.Node) {
			nodes = append(nodes, t.Node)
		}
	}
	return nodes
}

func (s Servers) between(a, b server) string {
	files, same := dbserver.Common(a.files, b.files)
	inTurn := awaitsEnd(a.service, b.service) || awaitsEnd(b.service, a.service)
	if !same || inTurn || !a.Rivals(b.Server) || files.Varies("Service") || !files.Remote() && s.runApart(a.service, b.service) {
		return ""
	}
	return SecondServer(a.service.Name, b.service.Name, files)
}

// SecondServer explains why a service cannot run on the files of another.
func SecondServer(service, other string, files dbserver.Files) string {
	return fmt.Sprintf("%[1]s would be a second %[3]s server on the files of %[2]s in %[4]s, which corrupts the database; "+
		"give %[1]s a volume of its own, or a client's command if it only connects to %[2]s", service, other, files.Product(), files)
}

func awaitsEnd(service, job *swarm.Service) bool {
	return slices.ContainsFunc(service.DependsOn, func(d swarm.Dependency) bool {
		return d.Service == job.Name && d.Condition == swarm.ServiceCompleted
	})
}

// runApart reports whether two services are on different nodes, or their constraints put them there.
func (s Servers) runApart(a, b *swarm.Service) bool {
	ofA, ofB := s.nodesOf(a), s.nodesOf(b)
	if len(ofA) > 0 && len(ofB) > 0 && !slices.ContainsFunc(ofA, func(node swarm.NodeID) bool { return slices.Contains(ofB, node) }) {
		return true
	}
	constrained := len(a.Constraints) > 0 && len(b.Constraints) > 0 && !slices.Equal(a.Constraints, b.Constraints)
	return constrained && !slices.ContainsFunc(s.Nodes, func(node swarm.Node) bool { return a.Fits(&node) && b.Fits(&node) })
}
