package operations

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// A service is a set of attributes. Those without a value switch a feature on; see compose.
//
//	id      the name that it was created with, which identifies it across renames and moves
//	image   app, db or member; a db writes to its volume, and each replica of a member to its own
//	tag     a version, "bad" (exits at once), "500" (a web service fails every request) or "moving"
//	level   an environment variable that harmless commits change
//	volume  NAME, STACK/NAME for another stack's volume, /PATH for a host directory, ./PATH, or see anonymousVolume
//	server  gitswarm recognizes it as a database server
//	unused  it has an anonymous volume that it never writes
//	rival   another database has the volume
//	was     the volume's previous name
//	quorum  the name of its group; without a value, its replicas form one
//	slots   each replica has a directory in the volume; a member without it has one replica per node
//	web     it responds to HTTP requests, and is updated start-first
//	domain  the first label of a web service's domain
//	cron    a cron job accompanies it
//	stamped it has the commit of its preview in a variable
//	tuned   the override file for previews gives it a variable
//	mask    1, 2 or 3, which masks its backups, or "bad"
//	migration a pre_start step: "ok", "strict" (fails on the rows of production) or "breaking" (for the old release)
//	before_migrations the pre_start steps of its stack wait for a backup of its volume
type service map[string]string

func (s service) has(attribute string) bool { _, ok := s[attribute]; return ok }
func (s service) onHost() bool              { return strings.HasPrefix(s["volume"], "/") || s.inWorkTree() }
func (s service) inWorkTree() bool          { return strings.HasPrefix(s["volume"], "./") }

func (s service) ownsVolume() bool {
	return s.has("volume") && !s.has("external") && !strings.Contains(s["volume"], "/") && !s.declaresNoVolume()
}

func (s service) canHaveStandby() bool { return s.ownsVolume() && !s.has("replicas") }
func (s service) needsOwnNodes() bool  { return s["image"] == "member" && !s.has("slots") }

// quorum returns the value of x-gitswarm.quorum, or "".
func (s service) quorum() string {
	if !s.has("quorum") {
		return ""
	}
	return cmp.Or(s["quorum"], "true")
}

// set applies words of the form NAME, NAME=VALUE and NAME-.
func (s service) set(words []string) {
	for _, word := range words {
		if name, remove := strings.CutSuffix(word, "-"); remove {
			delete(s, name)
		} else {
			name, value, _ := strings.Cut(word, "=")
			s[name] = value
		}
	}
}

func (s service) bump() {
	level, _ := strconv.Atoi(s["level"])
	s["level"] = strconv.Itoa(level + 1)
}

type stack struct {
	services map[string]service
	was      string
}

// repository is the model of the user's files.
type repository struct {
	stacks    map[string]stack
	listed    bool      // it has a gitswarm.yaml
	staging   bool      // each stack also runs in a second environment, with stagingSuffix
	closed    bool      // the deployment window
	generates bool      // each stack has a generated variable
	plain     bool      // no service has a healthcheck, or deploy unless an attribute needs it
	data      bool      // previews start with the data of production
	readme    string    // belongs to no stack
	after     [2]string // the first stack is deployed after the second; only in pull requests
	invalid   string    // a stack whose Compose file does not parse
}

const stagingSuffix = "-staging"

func (r repository) clone() repository {
	stacks := map[string]stack{}
	for name, st := range r.stacks {
		services := map[string]service{}
		for name, s := range st.services {
			services[name] = maps.Clone(s)
		}
		stacks[name] = stack{services, st.was}
	}
	r.stacks = stacks
	return r
}

// deployed returns the stacks of all environments, by their names in the cluster.
func (r repository) deployed() map[string]stack {
	all := map[string]stack{}
	for name, st := range r.stacks {
		if all[name] = st; r.staging {
			all[name+stagingSuffix] = st
		}
	}
	return all
}

// deployedBefore returns the stacks that a stack lists in after.
func (r repository) deployedBefore(name string) []string {
	if _, exists := r.stacks[r.after[1]]; exists && r.after[0] == name {
		return []string{r.after[1]}
	}
	return nil
}

// services returns all services by STACK/NAME.
func (r repository) services() map[string]service {
	all := map[string]service{}
	for stackName, st := range r.stacks {
		for name, s := range st.services {
			all[stackName+"/"+name] = s
		}
	}
	return all
}

// mounts reports whether a service mounts the named volume, given as STACK/NAME.
func (r repository) mounts(volume string) bool {
	for name, st := range r.deployed() {
		for serviceName, s := range st.services {
			if name+"/"+s.volumeName(serviceName) == volume || s["volume"] == volume {
				return true
			}
		}
	}
	return false
}

// renames reports whether a stack declares that it had the given name.
func (r repository) renames(name string) bool {
	return slices.ContainsFunc(sortedKeys(r.stacks), func(other string) bool { return r.stacks[other].was == strings.TrimSuffix(name, stagingSuffix) })
}

// edit applies one change. It ignores a change that does not fit, as shrinking produces many.
func (r *repository) edit(verb, target string, words []string) {
	stackName, name, isService := strings.Cut(target, "/")
	st, stackExists := r.stacks[stackName]
	s, exists := st.services[name]
	switch {
	case verb == "window":
		r.listed, r.closed = true, target == "closed"
	case verb == "staging":
		r.listed, r.staging = true, target == "on"
	case verb == "data":
		r.data = target == "on"
	case verb == "plain":
		r.plain = target == "on"
	case verb == "generate":
		r.generates = target == "on"
	case verb == "after" && r.listed && len(words) > 0 && words[0] != target:
		r.after = [2]string{target, words[0]}
	case verb == "readme":
		r.readme = target
	case verb == "typo":
		r.invalid = target
	case verb == "add" && !exists:
		s = service{"id": name, "image": strings.TrimRight(name, "0123456789"), "tag": "1", "level": "1"}
		if s["image"] != "app" {
			s["volume"] = name + "-data"
		}
		if s["image"] == "member" {
			s["replicas"] = "3"
		}
		s.set(words)
		r.put(stackName, name, s)
	case verb == "remove" && !isService && len(r.stacks) > 1:
		delete(r.stacks, stackName)
	case verb == "rename" && !isService && stackExists && len(words) > 0:
		r.renameStack(stackName, words[0], slices.Contains(words, "was"))
	case !exists:
	case verb == "set":
		s.set(words)
	case verb == "domain" && s.has("web") && len(words) > 0:
		r.moveDomain(words[0], s)
	case verb == "bump":
		s.bump()
	case verb == "remove" && len(r.services()) > 1:
		r.remove(stackName, name)
	case verb == "rename" && len(words) > 0:
		r.put(stackName, words[0], s)
		r.remove(stackName, name)
	case verb == "move" && len(words) > 0 && words[0] != stackName:
		r.move(stackName, name, words[0], words[len(words)-1])
	}
}

func (r *repository) put(stackName, name string, s service) {
	if r.stacks[stackName].services == nil {
		r.stacks[stackName] = stack{services: map[string]service{}}
	}
	r.stacks[stackName].services[name] = s
}

func (r *repository) remove(stackName, name string) {
	if delete(r.stacks[stackName].services, name); len(r.stacks[stackName].services) == 0 {
		delete(r.stacks, stackName)
	}
}

func (r *repository) renameStack(from, to string, declared bool) {
	if _, taken := r.stacks[to]; taken {
		return
	}
	renamed := stack{services: r.stacks[from].services}
	if declared {
		renamed.was = from
	}
	delete(r.stacks, from)
	r.stacks[to] = renamed
}

// move takes a service to another stack, which mounts its volume as "external", takes it over
// ("was"), or starts with an empty one.
func (r *repository) move(from, name, to, how string) {
	s := r.stacks[from].services[name]
	delete(s, "location")
	delete(s, "was")
	switch {
	case s.declaresNoVolume():
		s["id"] += "x"
	case !s.ownsVolume():
	case how == "external":
		s["volume"] = from + "/" + s["volume"]
		s.set([]string{"backup-", "standby-", "failover-"})
	case how == "was":
		s["was"] = from + "/" + s["volume"]
	default:
		s["id"] += "x" // nothing connects it to the old service
	}
	r.put(to, name, s)
	r.remove(from, name)
}

// borrows reports whether a stack mounts another one's volume.
func (r repository) borrows(name string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(r.stacks[name].services)), func(s service) bool {
		return !s.onHost() && strings.Contains(s["volume"], "/")
	})
}

// repair makes a good commit of the files: it removes whatever may keep a stack from running, and
// changes every service. If a removal waits for such a commit, a stack that uses another one's
// network needs nothing else from it either. Stacks that wait for each other's data give that up.
func (r *repository) repair(volumeExists func(string) bool, removalWaits, circle bool) {
	r.closed, r.invalid = false, ""
	for _, name := range sortedKeys(r.stacks) {
		st := r.stacks[name]
		r.stacks[name] = stack{services: st.services}
		needsNothing := circle || removalWaits && slices.ContainsFunc(slices.Collect(maps.Values(st.services)), func(s service) bool { return s.has("network") })
		for _, s := range st.services {
			s.bump()
			s.set([]string{"tag=1", "privileged-", "tagvar-", "mode-", "secret-", "network-", "was-", "override-"})
			if s["image"] == "db" {
				delete(s, "replicas")
			}
			if s["mask"] == brokenMask {
				s["mask"] = "1"
			}
			owner, _, foreign := strings.Cut(s["volume"], "/")
			_, stays := r.stacks[owner]
			missing := s.has("external") && !volumeExists(s["volume"])
			if s.has("rival") || missing || needsNothing && foreign || s.has("external") && r.staging || foreign && !s.onHost() && (!stays || r.staging || r.borrows(owner) || !volumeExists(s["volume"])) {
				s.set([]string{"volume=" + s["id"] + "-own", "rival-", "external-"})
			}
		}
	}
}

// fit reduces the replicas that need a node each to the number of nodes.
func (r *repository) fit(nodes int) {
	for _, s := range r.services() {
		if replicas, _ := strconv.Atoi(s["replicas"]); s.needsOwnNodes() {
			s["replicas"] = strconv.Itoa(min(replicas, nodes))
		}
	}
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
