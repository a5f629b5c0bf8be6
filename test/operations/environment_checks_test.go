package operations

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// checkSeparation runs after each step. c is its command, or nil.
func (s *separation) checkSeparation(c *command) {
	for _, start := range s.cluster.starts() {
		if !start.isHelper() {
			s.checkNetworks(start.container, slices.DeleteFunc(start.others, container.isHelper))
			s.checkValues(start.container)
		}
	}
	s.endRevoked()
	for _, role := range list("db, uploads") {
		s.noteRelease(production, "previews", role, false)
	}
	for _, k := range s.running {
		s.checkNetworks(k, s.running)
		s.checkNames(k)
		s.checkValues(k)
		s.checkRows(k)
		s.checkResponse(k)
	}
	s.writeRows()
	if !s.applies("environment runs", skipIf(!s.isDeployable(), "the commit cannot run everywhere")) {
		return
	}
	if problem := s.outdated(); problem != "" {
		s.fail("environment runs", "%s", problem)
		return
	}
	if s.staged {
		s.checkGrants()
	}
	if c.is("volume restore") && s.staged {
		s.checkRestored(c)
	}
	if c.is("preview apply") {
		s.checkPreviewRuns(c)
	}
}

func (s *separation) mayShare(grant string) bool { return s.granted[grant] || s.revoked[grant] }

// endRevoked lets a revoked grant count only while staging cannot be deployed without it.
func (s *separation) endRevoked() {
	if len(s.revoked) > 0 && s.applies("environment revoke", skipIf(s.detached, "staging has no source"),
		skipIf(s.staged && !s.stagingHasValues(), "staging waits for its own secret or config")) {
		clear(s.revoked)
	}
}

// valueFor returns the secret or config that an environment should have, or "".
func (s *separation) valueFor(kind, environment string) string {
	if s.granted[valueGrants[kind]] {
		environment = production
	}
	return s.stored[kind+" "+environment]
}

var (
	valueGrants = map[string]string{"secret": secretGrant, "config": configGrant}
	mountGrants = map[string]string{"media": volumeGrant, "uploads": pathGrant}
)

func (s *separation) stagingHasValues() bool {
	return s.valueFor("secret", staging) != "" && s.valueFor("config", staging) != ""
}

// isDeployable reports whether nothing that the user did keeps an environment from running the last commit.
func (s *separation) isDeployable() bool {
	return s.production() != "" && !s.app.options["bad"] && !s.rolledBack && (!s.staged || s.stagingHasValues())
}

// outdated describes a service that does not run the last commit with the newest values, or returns "".
func (s *separation) outdated() string {
	for _, environment := range []string{production, staging} {
		for _, role := range list("db, web, media, uploads") {
			found := s.inRole(environment, role)
			want := []string{s.valueFor("secret", environment), s.valueFor("config", environment)}
			switch {
			case environment == staging && !s.staged:
			case len(found) != 1 || found[0].env["LEVEL"] != fmt.Sprint(s.app.level):
				return fmt.Sprintf("%s of %s does not run the last commit", role, environment)
			case role == "web" && !containsAll(found[0].contents, want):
				return fmt.Sprintf("%s has %v instead of %v", found[0].service(), found[0].contents, want)
			}
		}
	}
	return ""
}

// mayMeet reports whether two containers may be on a network together.
func (s *separation) mayMeet(a, b container, network string) bool {
	granted := a.preview() == "" && b.preview() == "" && s.mayShare("shared-network "+swarm.NetworkID(network).Flat())
	return a.holder() == b.holder() || granted
}

func (s *separation) checkNetworks(k container, others []container) {
	s.applies("environment network")
	for _, other := range others {
		for _, network := range other.networks {
			if slices.Contains(k.networks, network) && !s.mayMeet(k, other, network) {
				s.fail("environment network", "%s and %s are both on %s", k.service(), other.service(), network)
			}
		}
	}
}

// databasesOf returns the containers that the name db leads to, by network, as the container's node was told.
func (s *separation) databasesOf(k container) map[string][]container {
	proxy, found := &s.cluster.(*simulatedCluster).node(k.node).proxy, map[string][]container{}
	networks := proxy.networksOf(swarm.TaskID(k.id))
	for _, service := range proxy.network.Load().Services {
		for _, b := range service.Backends {
			at := slices.IndexFunc(s.running, func(other container) bool { return other.id == string(b.Task) })
			for _, address := range b.Addresses {
				network := string(address.Network)
				if at >= 0 && service.ID.Name() == "db" && slices.Contains(networks, network) {
					found[network] = append(found[network], s.running[at])
				}
			}
		}
	}
	return found
}

func (s *separation) checkNames(k container) {
	found := s.databasesOf(k)
	for _, network := range sortedKeys(found) {
		for _, db := range found[network] {
			if s.applies("environment name") && !s.mayMeet(k, db, network) {
				s.fail("environment name", "for %s, db resolves to %s on %s", k.service(), db.service(), network)
			}
		}
	}
}

// checkValues verifies the marks of a container's secrets and configs. A preview may have those of its environment
// if gitswarm.yaml lists them.
func (s *separation) checkValues(k container) {
	for _, value := range k.contents {
		kind, environment := parseValue(value)
		shared := s.mayShare(valueGrants[kind]) || slices.Contains(s.kept[k.preview()], valueGrants[kind])
		own := environment == k.env["ENVIRONMENT"] || environment == production && shared
		if s.applies("environment secret") && (!own || k.preview() != "" && !s.app.options["secrets"]) {
			s.fail("environment secret", "%s has the %s of %s", k.service(), kind, environment)
		}
	}
}

// markOf returns the holder that has written a row.
func (c container) markOf(row string) string {
	mark, _ := os.ReadFile(filepath.Join(c.dir, row))
	return string(mark)
}

func (s *separation) checkRows(k container) {
	role, receiver, rows := k.env["ROLE"], k.holder(), k.rows()
	if k.preview() != "" {
		receiver = "previews"
	}
	for _, row := range rows {
		digits, masked := strings.CutPrefix(row, "m1-")
		number, _ := strconv.Atoi(strings.TrimPrefix(digits, "r"))
		mark := k.markOf(row)
		// Masked rows that were copied into an environment can leave it again with the others.
		released := max(s.released[copyPath{receiver, role, masked}], s.released[copyPath{receiver, role, false}])
		copied := (mark == production || mark == staging) && number <= released
		mounted := receiver == staging && s.mayShare(mountGrants[role]) || receiver == production && s.shared[row]
		if s.applies("environment rows") && mark != k.holder() && !copied && !mounted {
			s.fail("environment rows", "%s sees the row %s of %s", k.service(), row, mark)
			return
		}
	}
	if last := s.newest[role]; receiver == production && last != "" && !slices.Contains(rows, last) {
		s.fail("environment rows", "%s has lost the row %s", k.service(), last)
	}
}

func (s *separation) writeRows() {
	for _, k := range s.running {
		s.written++
		row, role := fmt.Sprint("r", s.written), k.env["ROLE"]
		if k.dir == "" || os.WriteFile(filepath.Join(k.dir, row), []byte(k.holder()), 0o644) != nil {
			continue
		}
		s.cluster.noteWrite(k.node)
		if s.shared[row] = k.holder() == staging && s.mayShare(mountGrants[role]); k.holder() == production {
			s.newest[role] = row
		}
	}
}

// checkResponse verifies that a web service's domain is served by its own holder on every node.
func (s *separation) checkResponse(k container) {
	if k.env["ROLE"] != "web" {
		return
	}
	domain := "www" + map[string]string{staging: stagingSuffix}[k.env["ENVIRONMENT"]] + domainSuffix
	if k.preview() != "" {
		domain = k.preview() + "." + domain
	}
	for _, node := range s.nodes {
		got, err := s.cluster.request(node, domain, "")
		serves := func(other container) bool { return other.service() == got && other.holder() == k.holder() }
		down := skipIf(err != nil, "nothing serves")
		if s.applies("environment response", down) && !slices.ContainsFunc(s.running, serves) {
			s.fail("environment response", "on %s, %s responds for %s", node, got, domain)
		}
	}
}

// checkGrants verifies that staging uses what is production's wherever a grant says so, and otherwise its own.
func (s *separation) checkGrants() {
	for role, grant := range map[string]string{"web": networkGrant, "media": stackNetworkGrant} {
		k, want := s.inRole(staging, role)[0], map[bool]string{true: production, false: staging}[s.granted[grant]]
		reached := false
		for _, databases := range s.databasesOf(k) {
			reached = reached || slices.ContainsFunc(databases, func(db container) bool { return db.holder() == want })
		}
		if s.applies("environment grant") && !reached {
			s.fail("environment grant", "for %s, db does not resolve to that of %s", k.service(), want)
		}
	}
	for role, grant := range mountGrants {
		k := s.inRole(staging, role)[0]
		if s.granted[grant] && s.applies("environment grant") && !slices.Contains(k.rows(), s.newest[role]) {
			s.fail("environment grant", "%s has the grant %s, and lacks production's newest row", k.service(), grant)
		}
	}
}

// checkRestored verifies that a permitted restore of a database brings rows of the other environment.
func (s *separation) checkRestored(c *command) {
	from, to, roles := s.restoreRoute(c)
	backedUp := strings.HasPrefix(s.script[len(s.script)-2], "gitswarm volume backup ")
	if roles[0] != "db" || !s.applies("environment restore", skipIf(!backedUp, "there may be no backup"),
		skipIf(!s.noteRelease(from, to, "db", true), "nothing releases the data")) {
		return
	}
	k := s.inRole(to, "db")[0]
	if c.exit != 0 || !slices.ContainsFunc(k.rows(), func(row string) bool { return k.markOf(row) == from }) {
		s.fail("environment restore", "%s has no rows of %s: %s", k.service(), from, c.text())
	}
}

func (s *separation) checkPreviewRuns(c *command) {
	if s.applies("environment preview", skipIf(!s.app.options["overrides"], "it has mounts that previews cannot have"),
		skipIf(c.has("--env") && !s.staged, "staging has no source"),
		skipIf(c.exit != 0 && s.app.options["seeds"], "it may lack a grant for its data")) &&
		(c.exit != 0 || len(s.inRole(c.flag("--name"), "db")) == 0) {
		s.fail("environment preview", "%s does not run: %s", c.flag("--name"), c.text())
	}
}
