package separation

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/swarm"
)

// directories contains each environment's own version of the host directories that it would otherwise share.
const directories = "/srv/gitswarm"

// OwnPath returns where an environment has its own version of a host directory. Nested directories stay nested.
func OwnPath(environment, dir string) string { return path.Join(directories, environment, dir) }

// WrittenPath is the inverse of OwnPath. It returns any other path unchanged.
func WrittenPath(dir string) string {
	rest, own := strings.CutPrefix(dir, directories+"/")
	if _, written, found := strings.Cut(rest, "/"); own && found {
		return "/" + written
	}
	return dir
}

// A place is a host directory, file or network share that can hold data.
type place struct {
	name     string // its path, or SERVER:PATH
	share    bool
	database bool // an SQLite file
	file     bool // any other file, if it is writable
	writes   bool
}

// systemFiles matches sockets, logs and the files of the kernel, which every environment may write.
var systemFiles = regexp.MustCompile(`\.(sock|log)$|^(/var)?/(dev|proc|sys|run|log|tmp)/`)

func (p place) overlaps(other place) bool {
	return p.share == other.share && (p.writes || other.writes) && hostdir.Overlap(p.name, other.name)
}

func isOwn(p place) bool { return WrittenPath(p.name) != p.name }

// placeOf returns the place of a mount. External volumes have none, because they are resolved by name.
func placeOf(stack *swarm.Stack, service *swarm.Service, m swarm.Mount) (place, bool) {
	isExternal := func(v swarm.Volume) bool { return v.External && swarm.VolumeID(v.Name).Shown() == m.Volume }
	p := place{name: hostdir.Path(m), writes: !m.ReadOnly}
	m.ReadOnly = false
	switch {
	case m.Kind != swarm.MountBind && m.Kind != swarm.MountFilesystem, slices.ContainsFunc(stack.Volumes, isExternal):
		return p, false
	case m.Kind == swarm.MountBind:
		isData := hostdir.IsData(m, hostdir.Declared(service))
		p.database = slices.Contains([]string{".db", ".sqlite", ".sqlite3"}, path.Ext(m.Source))
		p.file = !isData && !p.database && p.writes && !m.WorkTree && path.Ext(m.Source) != "" && !systemFiles.MatchString(p.name)
		return p, isData || p.database || p.file
	}
	p.name, p.share = strings.TrimSuffix(m.Source, "/"), true
	for _, option := range m.Options {
		if server, found := strings.CutPrefix(option, "addr="); found && strings.HasPrefix(p.name, ":") {
			p.name = server + p.name
		}
	}
	return p, m.Filesystem != "tmpfs"
}

func placesOf(stack *swarm.Stack) (places []place) {
	for i := 0; stack != nil && i < len(stack.Services); i++ {
		for _, m := range stack.Services[i].Task.Mounts {
			if p, is := placeOf(stack, &stack.Services[i], m); is {
				places = append(places, p)
			}
		}
	}
	return places
}

// sharesPath reports whether a grant lets an environment mount a place, or one that contains it.
func sharesPath(grants []swarm.Grant, scope swarm.Scope, p place) bool {
	return slices.ContainsFunc(grants, func(g swarm.Grant) bool {
		covers := strings.HasPrefix(p.name+"/", strings.TrimSuffix(g.Value, "/")+"/")
		return g.Rule == swarm.SharePath && string(g.Stack) == scope.Name && covers
	})
}

// holderOf returns another environment that mounts a place as its own, or "".
func (r Resolver) holderOf(p place) string {
	for _, peer := range r.Peers {
		holds := func(other place) bool {
			return other.overlaps(p) && isOwn(other) == isOwn(p) && !sharesPath(r.Grants, peer.Scope, other)
		}
		if peer.Scope != r.Scope && slices.ContainsFunc(placesOf(peer.Content), holds) {
			return peer.Scope.Name
		}
	}
	return ""
}

// A Relocation is a host directory that a service gets in its environment's own version. If To equals From, it
// is a file that the service may only read.
type Relocation struct {
	Service  string
	From, To string
}

// ResolvePaths gives a stack its environment's own version of each host directory that belongs to another one. It
// cannot do that for a network share or a database file, and refuses those. Other files become read-only.
//
// running is the stack's deployed revision, or nil. homeToo says that the home deploys from the same repository, so
// that a directory that nothing uses yet may be meant for it.
func (r Resolver) ResolvePaths(stack, running *swarm.Stack, homeToo bool) (moved []Relocation, refusals []Refusal) {
	used, owners := placesOf(running), map[place]string{}
	for _, peer := range r.Peers {
		if peer.Scope == r.Scope && peer.Name != stack.Name {
			used = append(used, placesOf(peer.Content)...)
		}
	}
	wanted := placesOf(stack)
	for _, p := range wanted {
		owners[p] = r.otherOwner(p, used, homeToo)
	}
	for i := range stack.Services {
		service := &stack.Services[i]
		mounts := slices.Clone(service.Task.Mounts)
		for j, m := range mounts {
			p, is := placeOf(stack, service, m)
			at := slices.IndexFunc(wanted, func(other place) bool { return owners[other] != "" && (other == p || other.overlaps(p)) })
			if !is || at < 0 || sharesPath(r.Grants, r.Scope, p) {
				continue
			}
			if p.file {
				mounts[j].ReadOnly = true
				moved = append(moved, Relocation{service.Name, p.name, p.name})
				continue
			}
			if p.share || p.database {
				grant := swarm.Grant{Stack: swarm.StackName(r.Scope.Name), Rule: swarm.SharePath, Value: p.name}
				refusals = append(refusals, Refusal{Key: "services." + service.Name + ".volumes", Text: fmt.Sprintf(
					"%s belongs to environment %s; use a variable to give %s a path that contains its name, or have an admin run `%s`",
					p.name, owners[wanted[at]], r.Scope.Name, grant.Command())})
				continue
			}
			mounts[j].Source, mounts[j].CreateHost = OwnPath(r.Scope.Name, p.name), true
			moved = append(moved, Relocation{service.Name, p.name, mounts[j].Source})
			if b := service.Backup; b != nil && b.Volume == hostdir.VolumeName(p.name) {
				service.Backup = new(*b)
				service.Backup.Volume = hostdir.VolumeName(mounts[j].Source)
			}
		}
		service.Task.Mounts = mounts
	}
	return moved, refusals
}

// otherOwner returns the environment to which a place belongs, or "" if this one may mount it. used has the places
// that this environment mounts now.
func (r Resolver) otherOwner(p place, used []place, homeToo bool) string {
	own := p
	own.name = OwnPath(r.Scope.Name, p.name)
	mountsWritten := slices.ContainsFunc(used, func(u place) bool { return !isOwn(u) && (u.name == p.name || u.overlaps(p)) })
	mountsOwn := slices.ContainsFunc(used, func(u place) bool { return isOwn(u) && (u.name == own.name || u.overlaps(own)) })
	holder, namesEnvironment := r.holderOf(p), strings.Contains(strings.ToLower(p.name), r.Scope.Name)
	switch {
	case sharesPath(r.Grants, r.Scope, p), mountsWritten && (holder == "" || r.Scope.Home):
		return ""
	case holder != "":
		return holder
	case mountsOwn, homeToo && p.writes && !r.Scope.Home && r.Scope.Name != swarm.Production && !namesEnvironment:
		return r.Home
	}
	return ""
}
