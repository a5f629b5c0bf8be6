package compose

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// A generator draws a project from a grammar of Compose features. It produces only projects that
// Docker Compose runs.
type generator struct {
	*rand.Rand
	*project
	registry string
	builds   bool
	top      map[string]object // the top-level keys
	serial   int
}

// generate returns the project of a seed. Without builds, services use their base image instead.
func generate(seed uint64, registry string, builds bool) *project {
	p := &project{seed: seed, name: fmt.Sprint("p", seed), files: map[string]file{}, edits: map[string]file{}}
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), project: p, registry: registry, builds: builds, top: map[string]object{}}
	g.dotEnv()
	if g.chance(15) {
		g.addJob()
	}
	for _, name := range []string{"db", "web", "worker"}[:pick(g, 1, 1, 1, 2, 2, 3)] {
		g.addService(name)
	}
	if g.chance(3) {
		p.unset = true
		p.daemons()[0].keys["labels"] = object{"note": "${UNSET}"}
	}
	p.victim = pick(g, p.daemons()...)
	p.commands = []command{g.command("exec"), g.command("run")}
	p.files["compose.yaml"] = g.composeFile()
	for range 1 + g.IntN(2) {
		pick(g, g.editFile, g.editFile, g.editService, g.editVariable)()
	}
	return p
}

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

// some returns each choice with the given probability.
func some[T any](g *generator, percent int, choices ...T) []T {
	return slices.DeleteFunc(slices.Clone(choices), func(T) bool { return !g.chance(percent) })
}

// unique returns a name that the project does not use yet.
func (g *generator) unique(prefix string) string {
	g.serial++
	return fmt.Sprint(prefix, g.serial)
}

// declare adds an entry to a top-level key.
func (g *generator) declare(section, name string, value any) {
	if g.top[section] == nil {
		g.top[section] = object{}
	}
	g.top[section][name] = value
}

func (s *service) add(key string, item any) {
	list, _ := s.keys[key].([]any)
	s.keys[key] = append(list, item)
}

func (g *generator) composeFile() file {
	text, err := yaml.Marshal(g.top)
	must(err)
	return file{mode: 0o644, text: string(text)}
}

// newService returns a service with the keys that the test needs: the probe's socket, and short waits.
func (g *generator) newService(name, image string) *service {
	s := &service{name: name, image: image, replicas: 1, needs: map[string]string{}, keys: object{
		"image":             g.registry + "/" + image + ":1",
		"environment":       object{"SERVICE": name},
		"volumes":           []any{path.Join(sharedDir, "control", g.name) + ":" + ControlDir + ":ro"},
		"stop_grace_period": "1s",
		"deploy":            object{"update_config": object{"monitor": "100ms"}},
	}}
	g.declare("services", name, s.keys)
	return s
}

func (g *generator) addJob() {
	s := g.newService("migrate", "plain")
	s.job, s.keys["restart"] = true, pick(g, "no", "on-failure")
	g.services = append(g.services, s)
}

func (g *generator) addService(name string) {
	s := g.newService(name, pick(g, slices.Sorted(maps.Keys(images))...))
	if g.chance(15) {
		s.replicas = 2
		s.keys["deploy"].(object)["replicas"] = 2
	}
	for _, feature := range []func(*service){g.process, g.environment, g.storage, g.network, g.publish, g.dependencies, g.slowStart, g.restartPolicy, g.build} {
		feature(s)
	}
	g.services = append(g.services, s)
}

func (g *generator) process(s *service) {
	program := []string{"/probe"}
	switch g.IntN(5) {
	case 0:
		s.keys["entrypoint"] = g.commandLine(program)
	case 1:
		s.keys["entrypoint"], s.keys["command"] = g.commandLine(program), g.commandLine([]string{"argument"})
	case 2:
		s.keys["command"] = g.commandLine(program)
	case 3:
		s.keys["entrypoint"], s.keys["command"] = pick[any](g, "", []string{}), g.commandLine([]string{"probe"})
	}
	optional := func(percent int, key string, values ...any) {
		if value := pick(g, values...); g.chance(percent) {
			s.keys[key] = value
		}
	}
	optional(35, "user", "app", "root", "1000", "1234", "1234:4321", "app:audio", "0:50")
	optional(25, "working_dir", "/", "/srv/conf", "/srv/site", "/work/absent")
	optional(15, "group_add", []any{"audio"}, []any{"777"}, []any{"staff", 778})
	optional(25, "hostname", s.name+"-host", s.name+".example.test")
	optional(10, "cap_drop", []any{"ALL"}, []any{"NET_RAW", "chown"})
	optional(10, "security_opt", []any{"no-new-privileges:true"})
	optional(20, "read_only", true)
}

// commandLine returns a list, or a string that Compose splits as a shell does.
func (g *generator) commandLine(words []string) any {
	words = slices.Clone(words)
	if g.chance(50) {
		for range g.IntN(3) {
			words = append(words, g.text(2))
		}
		return words
	}
	words = append(words, some(g, 30, "--flag=1", `"two words"`, `'$$single'`, `back\ slash`, `""`, "${WORD}", "${UNSET:-a b}")...)
	return strings.Join(words, " ")
}

func (g *generator) network(s *service) {
	replica := g.name + "-" + s.name + "-1"
	names := []string{s.name, strings.ToUpper(s.name), replica}
	networks := object{}
	for _, network := range some(g, 25, "default", "front", "back") {
		networks[network] = nil
		names = append(names, s.name+"."+g.name+"_"+network)
		if network != "default" {
			g.declare("networks", network, nil)
		}
		if g.chance(40) {
			alias := g.unique("alias") + pick(g, "", ".example.test")
			networks[network], names = object{"aliases": []string{alias}}, append(names, alias)
		}
	}
	if len(networks) > 0 {
		s.keys["networks"] = networks
	} else {
		names = append(names, s.name+"."+g.name+"_default", replica+"."+g.name+"_default")
	}
	if s.replicas > 1 {
		names = append(names, g.name+"-"+s.name+"-2")
	} else if g.chance(20) {
		s.keys["container_name"] = g.unique(g.name + "_container")
		names = append(names, s.keys["container_name"].(string))
	}
	if hostname, set := s.keys["hostname"].(string); set && s.replicas == 1 { // a replica finds only itself in /etc/hosts
		names = append(names, hostname)
	}
	if g.chance(10) {
		name := g.unique("extra")
		s.keys["extra_hosts"], names = pick[any](g, []string{name + ":127.0.0.1"}, []string{name + "=127.0.0.1"}, object{name: "127.0.0.1"}), append(names, name)
	}
	g.names = append(g.names, names...)
}

func (g *generator) publish(s *service) {
	if s.replicas > 1 {
		return // in Docker, only one replica could bind the port
	}
	for _, network := range some(g, 25, "tcp", "tcp", "udp") {
		const portsPerProject = 10
		number := 10000 + int(g.seed%2000)*portsPerProject + len(g.ports)
		g.ports = append(g.ports, port{network, number})
		s.add("ports", pick[any](g,
			fmt.Sprintf("%d:%s/%s", number, Port, network),
			fmt.Sprintf("127.0.0.1:%d:%s/%s", number, Port, network),
			fmt.Sprintf("0.0.0.0:${UNSET:-%d}:%s/%s", number, Port, network),
			object{"target": 7000, "published": fmt.Sprint(number), "protocol": network, "mode": pick(g, "host", "ingress")},
		))
	}
}

func (g *generator) dependencies(s *service) {
	needs := object{}
	for _, other := range g.services {
		condition := "service_started"
		switch {
		case other.job:
			condition = "service_completed_successfully"
		case g.chance(50):
			continue
		case g.chance(40):
			condition = "service_healthy"
			g.awaitedCheck(other)
		}
		s.needs[other.name] = condition
		follows := !other.job && g.chance(25)
		if follows {
			s.follows = append(s.follows, other)
		}
		needs[other.name] = object{"condition": condition, "restart": follows}
	}
	if len(needs) > 0 {
		s.keys["depends_on"] = needs
	}
}

// awaitedCheck gives a service a health check with which Docker Compose starts its dependents only once it
// is ready.
func (g *generator) awaitedCheck(s *service) {
	if s.awaited {
		return
	}
	check := object{"test": []string{"CMD", "/probe", "healthcheck"}, "interval": "2s", "retries": 100}
	switch g.IntN(3) {
	case 0:
		check["retries"], check["start_period"] = 1, "1m"
	case 1:
		check["interval"] = "5s"
		s.setVariable(TemporaryServer)
	}
	s.checked, s.awaited, s.keys["healthcheck"] = true, true, check
}

// slowStart gives a service with data a check whose retries are used up long before it is ready.
func (g *generator) slowStart(s *service) {
	if !g.chance(15) {
		return
	}
	volume := g.unique("slow")
	g.declare("volumes", volume, nil)
	s.add("volumes", volume+":/"+volume)
	s.checked, s.keys["healthcheck"] = true, object{"test": []string{"CMD", "/probe", "healthcheck"}, "interval": "50ms", "retries": 1}
}

func (s *service) setVariable(name string) {
	if list, is := s.keys["environment"].([]string); is {
		s.keys["environment"] = append(list, name+"=yes")
	} else {
		s.keys["environment"].(object)[name] = "yes"
	}
}

func (g *generator) restartPolicy(s *service) {
	switch policy := pick(g, "", "no", "always", "always", "unless-stopped", "on-failure", "on-failure:3", "deploy", "deploy"); policy {
	case "":
	case "deploy":
		s.keys["deploy"].(object)["restart_policy"] = object{"condition": pick(g, "any", "on-failure"), "delay": "100ms"}
		s.restarts = true
	default:
		s.keys["restart"], s.restarts = policy, policy != "no"
	}
}

func (g *generator) build(s *service) {
	if !g.chance(6) {
		return
	}
	context := g.unique("context")
	g.tree(context)
	g.files[context+"/.dockerignore"] = file{mode: 0o644, text: pick(g, "sub\n", "*.conf\n", ".*\n")}
	// Without the label, concurrent builds would share steps, and Docker's cache would miss by chance.
	g.files[context+"/Dockerfile"] = file{mode: 0o644, text: fmt.Sprintf(
		"FROM %s\nLABEL of=%s-%s\nARG VALUE=default\nENV BUILT=$VALUE\nCOPY . %s\n", s.keys["image"], g.name, s.name, builtDir)}
	build := pick[any](g, "./"+context, object{"context": context, "args": object{"VALUE": g.text(1)}})
	if g.builds {
		delete(s.keys, "image")
		s.keys["build"] = build
	}
}

// builtDir is where a built image has its build context.
const builtDir = "/built"

func (g *generator) command(verb string) command {
	c := command{verb: verb, service: pick(g, g.daemons()...), args: []string{"/probe", pick(g, "-x", "two words", "$HOME", "")}}
	c.args = append(c.args, fmt.Sprint("once=", pick(g, 0, 0, 1, 42, 255)))
	c.flags = slices.Concat(some(g, 25, []string{"-e", "ALPHA=from flag"}, []string{"-u", pick(g, "app", "0", "1234:50")}, []string{"-w", "/srv"})...)
	if at := slices.Index(c.flags, "0"); at >= 0 && verb == "exec" && c.service.keys["security_opt"] != nil {
		// With no-new-privileges, Docker 20.10 gives root no capabilities in another user's container.
		// Docker 25 gives it the container's, and so does gitswarm.
		c.flags[at] = "app"
	}
	c.stdin = pick(g, "", "one line\n", "no newline\x00\r", strings.Repeat("0123456789", 30000))
	return c
}

// editFile changes, adds or removes a file that a container sees.
func (g *generator) editFile() {
	var mounts []mount
	for _, s := range g.services {
		mounts = append(mounts, slices.DeleteFunc(slices.Clone(s.mounts), func(m mount) bool {
			_, exists := g.files[m.source]
			return !exists || m.kind == dataDirectory
		})...)
	}
	if len(mounts) == 0 {
		g.editService()
		return
	}
	name := pick(g, mounts...).source
	if g.files[name].mode.IsDir() {
		name = path.Join(name, pick(g, "content", "added", ".added", "obsolete"))
	}
	f, exists := g.files[name]
	if !exists {
		f.mode = 0o644
	}
	if f.text = "edited\n"; exists && path.Base(name) == "obsolete" {
		f = file{}
	}
	g.edits[name] = f
}

func (g *generator) editService() {
	pick(g, g.daemons()...).setVariable(g.unique("EDITED"))
	g.edits["compose.yaml"] = g.composeFile()
}

func (g *generator) editVariable() {
	f := g.files[".env"]
	f.text = strings.Replace(f.text, "WORD=value", "WORD=edited", 1)
	g.edits[".env"] = f
}
