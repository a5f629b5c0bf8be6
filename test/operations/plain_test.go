package operations

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/api"
)

// A role is what gitswarm must conclude from a service's plain Compose file, which has no deploy and no healthcheck.
type role int

const (
	otherRole  role = iota // it has data or asks for an order, or its role has changed
	serverRole             // it has a port or a route, and no data
	workerRole             // it has neither a port nor a route
)

func (r repository) roleOf(name string) role {
	st := r.stacks[stackOf(name)]
	s := r.services()[name]
	switch {
	case !r.plain, s.has("start-first"), s.has("canary"), s.has("replicas"), s.has("quorum"):
		return otherRole
	case !s.has("override") && !s.has("domain"):
		return workerRole
	case s.has("volume"), sharedVolume(st, s) != "", s.has("unused") && s.has("pre_start"): // a step's volume gets a name
		return otherRole
	}
	return serverRole
}

// noteRoles records the role of each service, as long as all files that production may deploy agree on it.
func (w *world) noteRoles(r repository) {
	for name, s := range r.services() {
		now := r.roleOf(name)
		if was, known := w.roles[s["id"]]; known && was != now {
			now = otherRole
		}
		w.roles[s["id"]] = now
	}
}

func (w *world) hasRole(c container, r role) bool {
	isReplica := !c.oneOff && !strings.Contains(c.id, ".run.") && c.preview() == ""
	return isReplica && w.roles[strings.TrimSuffix(c.env["IDENTITY"], stagingSuffix)] == r
}

// plainKeys removes the health check, and all of deploy that no attribute has asked for.
func plainKeys(s service, keys object) {
	deploy := keys["deploy"].(object)
	delete(keys, "healthcheck")
	delete(deploy, "rollback_config")
	if !s.has("start-first") {
		delete(deploy, "update_config")
	}
	for _, section := range []string{"deploy", "x-gitswarm"} {
		if len(keys[section].(object)) == 0 {
			delete(keys, section)
		}
	}
	keys["stop_grace_period"] = "1s" // longer than queueTimeout, so that the proxy hides no gap
}

// checkWorker verifies that a worker does not start beside another container of itself.
func (w *world) checkWorker(s event) {
	if !w.hasRole(s.container, workerRole) {
		return
	}
	replicaOf := func(c container) string { return c.id[:strings.LastIndex(c.id, ".")] }
	scaled := slices.ContainsFunc(w.script, func(line string) bool { return strings.Contains(line, "gitswarm scale ") })
	at := slices.IndexFunc(s.others, func(other container) bool {
		sameProgram := other.identity() == s.identity() && (other.env["BUILT"] == "") == (s.env["BUILT"] == "")
		renamed := sameProgram && other.stack() == s.stack()
		sameService := w.hasRole(other, workerRole) && (other.service() == s.service() || renamed)
		return sameService && (!scaled || replicaOf(other) == replicaOf(s.container))
	})
	if w.applies("worker") && at >= 0 {
		w.fail("worker", "%s started on %s while %s ran on %s", s.id, s.node, s.others[at].id, s.others[at].node)
	}
}

// checkServer verifies that an update or a rollback stops a server only while another container of it serves.
func (w *world) checkServer(stop event) {
	if !w.hasRole(stop.container, serverRole) {
		return
	}
	same := func(c container) bool { return w.hasRole(c, serverRole) && c.service() == stop.service() }
	_, inGit := w.git.services()[strings.Replace(stop.service(), stagingSuffix, "", 1)]
	stays := inGit && slices.ContainsFunc(w.before.running, same) && slices.ContainsFunc(w.running, same)
	rolls := slices.Contains(rollingSteps, w.label) || w.label == "rollback"
	if w.applies("start first", skipIf(!rolls, "the step is not a rolling update"),
		skipIf(!stays, "the service was added, renamed or removed"), w.before.skipUnlessAtRest(stop.stack()),
		skipIf(w.overlap != nil, "another command ran meanwhile"), w.skipUnlessPlaceable(),
	) && !slices.ContainsFunc(stop.others, same) {
		w.fail("start first", "%s was stopped while no other container of %s served", stop.id, stop.service())
	}
}

// mayMigrateUnseen reports whether a stack's errors are tolerated until the progress deadline, because the last
// commit gave a new image to a database without a health check.
func (w *world) mayMigrateUnseen(st api.Stack) bool {
	hasNewImage := func(c container) bool {
		return c.env["ROLE"] == "db" && w.previous.services()[c.service()]["tag"] != w.git.services()[c.service()]["tag"]
	}
	return w.git.plain && slices.ContainsFunc(w.of(st.Name), container.returns500) && slices.ContainsFunc(w.of(st.Name), hasNewImage)
}
