package operations

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
)

const (
	production = "production"
	staging    = "staging"

	// These are the arguments of the grants to staging, for what the files name in every environment.
	networkGrant      = "shared-network backend"
	volumeGrant       = "shared-volume media"
	stackNetworkGrant = "shared-network data_default"
	secretGrant       = "shared-secret api_key"
	configGrant       = "shared-config settings"
	pathGrant         = "shared-path " + hostDir + "/uploads"
)

func hasEnvironments(header string) bool { return strings.Contains(header, " environments") }

// application is the Compose files that production, staging and previews all run.
type application struct {
	shop, was string          // the name of the stack that uses the stack data, and its previous one
	web       string          // the name of that service
	level     int             // differs in each commit
	options   map[string]bool // see edit
}

// edit applies "OPTION on|off" or "rename shop|web NAME". The options are:
//
//	staging    gitswarm.yaml lists both environments
//	bad        the web service exits at once
//	mask       the database's backup has a mask
//	overrides  previews replace the mounts that they cannot have
//	secrets    previews may read the external secret and config
//	seeds      previews start with production's data
func (a *application) edit(words []string) {
	switch {
	case len(words) == 2:
		a.options[words[0]] = words[1] == "on"
	case len(words) == 3 && words[1] == "web":
		a.web = words[2]
	case len(words) == 3:
		a.shop, a.was = words[2], a.shop
	}
}

func (w *world) applicationFiles(a application) map[string]string {
	service := func(stack, name, role string, keys object) string {
		brief := object{"monitor": "100ms"}
		deploy := object{"update_config": brief, "rollback_config": brief}
		if role == "uploads" { // each node has its own host directories
			deploy["placement"] = object{"constraints": []string{"node.hostname == n1"}}
		}
		env := object{"SERVICE": stack + suffix + "/" + name, "ROLE": role, "LEVEL": fmt.Sprint(a.level)}
		env["ENVIRONMENT"], env["MASK"] = "${ENVIRONMENT:-production}", fmt.Sprint(a.options["mask"])
		previewKeys(nil, env)
		keys["environment"], keys["deploy"], keys["stop_grace_period"] = env, deploy, "100ms"
		keys["healthcheck"] = serviceKeys("", "", nil, nil)["healthcheck"]
		keys["image"] = w.image("app", map[bool]string{false: "1", true: "bad"}[role == "web" && a.options["bad"]])
		return "  " + name + ":\n" + yaml("    ", keys)
	}
	external, backup, database := object{"external": true}, object{"keep": 20}, "data_default"
	if a.options["mask"] {
		backup["mask"] = object{"command": maskCommand, "file": "db.mask"}
	}
	route := object{"host": "http://www" + suffix + domainSuffix, "port": 8000, "queue_timeout": queueTimeout.String()}
	files := map[string]string{"gitswarm.yaml": a.settings(), "data/db.mask": "1"}
	files["data/compose.yaml"] = "services:\n" + service("data", "db", "db", object{
		"volumes": list("rows:/data"), "networks": list("default, backend"), "x-gitswarm": object{"backup": backup},
	}) + yaml("", object{"volumes": object{"rows": object{}}, "networks": object{"backend": external}})
	files[a.shop+"/compose.yaml"] = "services:\n" + service(a.shop, a.web, "web", object{
		"networks": list("default, backend"), "secrets": list("api_key"), "configs": list("settings"),
		"x-gitswarm": object{"http": route},
	}) + service(a.shop, "media", "media", object{
		"volumes": list("media:/data"), "networks": list("default, " + database),
	}) + service(a.shop, "uploads", "uploads", object{
		"volumes": list(hostDir + "/uploads:/data"), "x-gitswarm": object{"backup": object{"keep": 20}},
	}) + yaml("", object{
		"volumes": object{"media": external}, "networks": object{"backend": external, database: external},
		"secrets": object{"api_key": external}, "configs": object{"settings": external},
	})
	if a.was != "" {
		files[a.shop+"/compose.yaml"] += yaml("", object{"x-gitswarm": object{"was": a.was + suffix}})
	}
	override := "services:\n  media: {volumes: !override [\"own-media:/data\"]}\n" +
		"  uploads: {volumes: !override [\"own-uploads:/data\"], deploy: {placement: !reset {}}}\n"
	if !a.options["secrets"] {
		override += "  " + a.web + ": {secrets: !reset [], configs: !reset []}\n"
	}
	if a.options["overrides"] {
		files[a.shop+"/preview.yaml"] = override + "volumes: {media: !reset null, own-media: {}, own-uploads: {}}\n"
	}
	return files
}

// settings renders gitswarm.yaml.
func (a application) settings() string {
	previews := object{"host": "{name}.{host}", "overrides": list("preview.yaml")}
	if a.options["secrets"] {
		previews["secrets"] = list("api_key, settings")
	}
	if a.options["seeds"] {
		previews["data"] = production
	}
	stacks := func(suffix string, variables object) object {
		entry := func(dir string) object { return object{"path": dir, "name": dir + suffix, "variables": variables} }
		return object{"stacks": []object{entry("data"), entry(a.shop)}}
	}
	keys := object{"previews": previews}
	if a.options[staging] {
		keys["environments"] = object{
			production: stacks("", object{}),
			staging:    stacks(stagingSuffix, object{"SUFFIX": stagingSuffix, "ENVIRONMENT": staging}),
		}
	}
	return yaml("", keys)
}

// separation plays a script with the header "environments", in place of the world's own model. It knows only what
// the user has committed, stored and granted.
type separation struct {
	*world
	app application

	granted  map[string]bool     // by the arguments of the grant, without "staging" in front
	revoked  map[string]bool     // grants whose effect may not have ended yet
	kept     map[string][]string // revoked grants by the previews that were said to keep them
	stored   map[string]string   // the newest value by "KIND ENVIRONMENT"
	released map[copyPath]int    // the number of the newest row that may have been copied
	shared   map[string]bool     // rows that staging has written under a grant
	newest   map[string]string   // the last row that production has written, by role
	written  int

	staged     bool // staging has a source
	detached   bool // staging's stacks may run without one
	rolledBack bool // since the last commit
}

// A copyPath is a way for rows to leave their environment as a copy.
type copyPath struct {
	receiver, role string
	masked         bool
}

func newSeparation(w *world) *separation {
	app := application{shop: "shop", web: "web", options: map[string]bool{}}
	return &separation{
		world: w, app: app, granted: map[string]bool{}, revoked: map[string]bool{}, stored: map[string]string{},
		kept:     map[string][]string{},
		released: map[copyPath]int{}, shared: map[string]bool{}, newest: map[string]string{},
	}
}

func (s *separation) act(words []string) {
	var c *command
	switch s.label = words[0]; words[0] {
	case "edit":
		s.app.edit(words[1:])
		return
	case "commit":
		s.app.edit(words[1:])
		s.app.level, s.rolledBack = len(s.script), false
		s.repo.setBranch("main", s.commitFiles())
		s.fetch()
	case "branch":
		s.repo.setBranch(words[1], s.commitFiles())
		return
	case "restart-daemon":
		s.cluster.restartDaemon(s.cluster.leader(), time.Second)
	case "gitswarm":
		c = s.runCommand(words[1:])
	default:
		panic("unknown step: " + words[0])
	}
	if s.production() != "" || c.is("source add") {
		s.awaitRest()
		s.checkSeparation(c)
	}
}

// commitFiles stores a commit that changes every service.
func (s *separation) commitFiles() string {
	app := s.app
	app.level = len(s.script)
	return s.repo.commit(s.repo.head(), s.applicationFiles(app), fmt.Sprint("step ", len(s.script)))
}

// runCommand runs a command and updates the model. It returns nil if a value is not available.
func (s *separation) runCommand(args []string) *command {
	line := strings.ReplaceAll(strings.Join(args, " "), "SHOP", s.app.shop)
	c := &command{invocation: invocation{args: strings.Fields(line)}}
	if c.args = s.expand(c); c.args == nil {
		return nil
	}
	c.name, c.operands = splitCommand(c.args)
	if s.label = c.name; c.has("--wait") {
		c.args = append(slices.Clone(c.args), "--timeout", s.pace.busy.String())
	}
	if c.is("volume restore") {
		s.noteRestore(c) // one that fails may have copied some volumes
	}
	c.result = s.cluster.gitswarm(c.invocation)
	s.logf("  gitswarm %s: exit %d\n%s", strings.Join(c.args, " "), c.exit, indent(c.text()))
	s.checkSecrecy(c.args, c.text())
	grant := strings.TrimPrefix(strings.Join(c.operands, " "), staging+" ")
	switch {
	case c.is("rollback"):
		s.rolledBack = true
	case c.exit != 0:
	case c.is("policy grant"):
		s.granted[grant] = true
	case c.is("policy revoke"):
		s.revoke(grant)
		for _, match := range keptByPreview.FindAllStringSubmatch(c.text(), -1) {
			s.kept[match[1]] = append(s.kept[match[1]], grant)
		}
	case c.is("preview apply", "preview rm"):
		delete(s.kept, cmp.Or(c.flag("--name"), c.target()))
	case c.is("secret set"):
		kind, environment := parseValue(c.stdin)
		s.stored[kind+" "+environment] = c.stdin
	case c.is("source add") && c.has("--env"):
		s.staged, s.detached = true, false
	case c.is("source rm") && c.has("--purge"):
		s.staged, s.detached = false, false
		maps.DeleteFunc(s.stored, func(key, _ string) bool { return strings.HasSuffix(key, staging) })
		for grant := range s.granted {
			if strings.HasPrefix(grant, "shared-") {
				s.revoke(grant)
			}
		}
	case c.is("source rm"):
		s.staged, s.detached = false, true
	}
	return c
}

var keptByPreview = regexp.MustCompile(`preview (\S+) keeps it`)

func (s *separation) revoke(grant string) {
	if s.granted[grant] {
		s.revoked[grant] = true
	}
	delete(s.granted, grant)
}

// parseValue reads the marks in a secret or config, which ends with KIND-ENVIRONMENT-NUMBER.
func parseValue(value string) (kind, environment string) {
	kind, rest, _ := strings.Cut(strings.TrimPrefix(value, secretPrefix), "-")
	environment, _, _ = strings.Cut(rest, "-")
	return kind, environment
}

// restoreRoute returns the environments between which `volume restore --from` copies, and the roles that it covers.
func (s *separation) restoreRoute(c *command) (from, to string, roles []string) {
	if from, to = production, staging; !strings.Contains(c.target(), staging) && c.flag("--env") != staging {
		from, to = to, from
	}
	if strings.HasPrefix(c.target(), "data") {
		return from, to, list("db")
	}
	return from, to, list("media, uploads")
}

func (s *separation) noteRestore(c *command) {
	from, to, roles := s.restoreRoute(c)
	for _, role := range roles {
		s.noteRelease(from, to, role, true)
	}
	if to == production || s.mayShare(volumeGrant) || s.mayShare(pathGrant) {
		clear(s.newest)
	}
}

// noteRelease records what a copy may contain from now on, and reports whether it may be made. A mask always applies.
// It needs no grant if an operator asks for the copy.
func (s *separation) noteRelease(from, to, role string, byOperator bool) (permitted bool) {
	for _, k := range s.inRole(from, role) {
		masked := role == "db" && k.env["MASK"] == "true"
		maskSuffices := masked && (byOperator || s.granted[k.stack()+" masked-data "+to])
		if maskSuffices || s.granted[k.stack()+" unmasked-data "+to] {
			s.released[copyPath{to, role, masked}], permitted = s.written, true
		}
	}
	return permitted
}

// holder returns the preview or the environment that a container belongs to.
func (c container) holder() string { return cmp.Or(c.preview(), c.env["ENVIRONMENT"]) }

// workloads lists the containers of all environments and previews, without those that mask or verify a copy.
func (s *separation) workloads() []container {
	return slices.DeleteFunc(s.cluster.containers(), container.isHelper)
}

func (c container) isHelper() bool { return c.isStaged() || strings.Contains(c.id, ".run.") }

func (s *separation) inRole(holder, role string) []container {
	return slices.DeleteFunc(s.workloads(), func(k container) bool {
		return k.holder() != holder || k.env["ROLE"] != role
	})
}

// awaitRest waits until nothing changes. It approves every plan, because no approval may take the place of a grant.
func (s *separation) awaitRest() {
	approved := map[string]bool{}
	state, began, since := "", time.Now(), time.Now()
	for ; ; time.Sleep(max(time.Second, time.Since(since)/2)) {
		err := s.observe()
		s.running = s.workloads()
		if plan := s.pendingPlan(); plan != "" && !approved[plan] {
			approved[plan], since = true, time.Now()
			s.logf("  gitswarm approve %s\n%s", plan, indent(s.quietly("approve", plan).text()))
		}
		if now := s.summary(); now != state {
			state, since = now, time.Now()
		}
		rolls := slices.ContainsFunc(s.status.Stacks, func(st api.Stack) bool {
			return st.Sync == "rolling" || st.Rollout != nil && st.Rollout.Over == nil || st.Removing
		})
		wait := 2 * s.pace.calm
		if err != nil || rolls || s.isDeployable() && s.outdated() != "" {
			wait = s.pace.busy + s.pace.degraded // a commit that waits is retried after up to 30 s
		} else if len(s.revoked) > 0 {
			wait = s.pace.degraded
		}
		if time.Since(since) >= wait || time.Since(began) > 4*s.pace.busy {
			break
		}
	}
	s.log.WriteString(state)
	for _, p := range s.status.Problems {
		s.logf("    %s %s: %s → %s", p.Kind, p.Subject, p.Text, p.Command)
		s.checkSecrecy([]string{"status"}, p.Text)
	}
}
