package compose

import (
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

// storage mounts things over directories that the image fills, and over paths that it lacks.
func (g *generator) storage(s *service) {
	for _, target := range some(g, 35, "/srv/conf", "/srv/site", "/srv/state", "/opt/absent/deep") {
		parent := g.mountDirectory(s, target)
		for _, name := range some(g, 12, "sub", "db", "node_modules") {
			if target := path.Join(target, name); g.mountPoint(parent, target, true) {
				g.mountDirectory(s, target)
			}
		}
		if target := path.Join(target, pick(g, "default.conf", ".extra.conf")); g.chance(20) && g.mountPoint(parent, target, false) {
			g.mountFile(s, target)
		}
	}
	if g.chance(25) {
		g.mountFile(s, pick(g, "/etc/app.conf", "/etc/absent/.app.conf"))
	}
	if g.chance(10) {
		g.addMount(s, mount{bindDirectory, ".", "/project", g.chance(50)})
	}
	g.share(s)
	for target := range images[s.image].Volumes {
		if parent := s.covering(target); parent.target != target {
			g.mountPoint(parent, target, true)
			s.mounts = append(s.mounts, mount{kind: imageVolume, target: target})
		}
	}
	for _, section := range some(g, 20, "configs", "secrets") {
		g.config(s, section)
	}
}

// mountPoint reports whether Docker can mount something at target, inside parent. It cannot create
// a mount point in a read-only mount, so that must be in the project.
func (g *generator) mountPoint(parent mount, target string, isDir bool) bool {
	if parent.kind != bindDirectory || !parent.readOnly {
		return !parent.readOnly
	}
	name := parent.sourceOf(target)
	if isDir {
		name += "/content"
	}
	g.files[name] = file{mode: 0o644, text: "covered\n"}
	return true
}

func (g *generator) mountDirectory(s *service, target string) mount {
	m := mount{target: target, readOnly: g.chance(35)}
	switch m.kind = pick(g, bindDirectory, bindDirectory, bindDirectory, dataDirectory, namedVolume, namedVolume, anonymousVolume, tmpfs); m.kind {
	case bindDirectory:
		m.source = g.unique(pick(g, "dir", ".dir", "deep/dir"))
		g.tree(m.source)
	case dataDirectory:
		if m.source, m.readOnly = g.volumeName("data"), false; g.chance(30) {
			g.files[m.source+"/.gitkeep"] = file{mode: 0o644}
		}
	case namedVolume:
		_, holdsVolume := images[s.image].Volumes[target+"/db"]
		m.source, m.readOnly = g.volumeName("volume"), m.readOnly && !holdsVolume
		g.declare("volumes", m.source, nil)
	default:
		m.readOnly = false
	}
	g.addMount(s, m)
	return m
}

// volumeName returns a name that no other project has. gitswarm would take a new stack with the
// volumes of a removed one for a rename, and ask for approval.
func (g *generator) volumeName(kind string) string { return g.unique(g.name + "-" + kind) }

func (g *generator) mountFile(s *service, target string) {
	source := g.unique(pick(g, "file", ".file", "deep/file")) + ".conf"
	g.files[source] = g.file()
	g.addMount(s, mount{bindFile, source, target, g.chance(50)})
}

// share mounts a volume or a directory that an earlier service mounts too.
func (g *generator) share(s *service) {
	var candidates []mount
	for _, other := range g.services {
		candidates = append(candidates, slices.DeleteFunc(slices.Clone(other.mounts), func(m mount) bool {
			return !slices.Contains([]mountKind{namedVolume, bindDirectory, dataDirectory}, m.kind)
		})...)
	}
	if len(candidates) > 0 && g.chance(40) {
		m := pick(g, candidates...)
		g.addMount(s, mount{m.kind, m.source, "/shared", g.chance(40)})
	}
}

// addMount writes a mount in the short or the long syntax.
func (g *generator) addMount(s *service, m mount) {
	s.mounts = append(s.mounts, m)
	long := object{"type": "volume", "source": m.source, "target": m.target, "read_only": m.readOnly}
	switch m.kind {
	case tmpfs:
		if g.chance(60) {
			s.add("tmpfs", m.target+pick(g, "", "", ":size=1m", ":mode=0775,uid=1000", ":exec"))
		} else {
			s.add("volumes", object{"type": "tmpfs", "target": m.target, "tmpfs": pick(g, object{"size": "1m"}, object{"mode": 0o777})})
		}
		return
	case anonymousVolume:
		s.add("volumes", pick[any](g, m.target, object{"type": "volume", "target": m.target}))
		return
	case namedVolume:
		long["volume"] = object{"nocopy": g.chance(40)}
	default:
		long["type"], long["source"], long["bind"] = "bind", "./"+m.source, object{"create_host_path": true}
	}
	options := pick(g, "", "", ":rw")
	if m.readOnly {
		options = ":ro"
	}
	short := long["source"].(string) + ":" + m.target + options
	s.add("volumes", pick[any](g, short, short, long))
}

const emptyDir = "empty-dir"

// tree fills a directory of the project.
func (g *generator) tree(dir string) {
	g.files[dir] = pick(g, directory(0o755, 0), directory(0o755, 0), directory(0o755, 0), directory(0o775, 1000))
	g.files[dir+"/content"] = g.file()
	for _, name := range some(g, 30, ".env", ".htaccess", "default.conf", "obsolete", "with space", "naïve.txt", "sub/inner", "sub/.keep", ".well-known/a/b") {
		g.files[path.Join(dir, name)] = g.file()
	}
	links := map[string]string{"to-file": "content", "to-self": ".", "sub/up": "../content", "dangling": "absent", "absolute": "/etc/passwd"}
	for _, name := range some(g, 10, slices.Sorted(maps.Keys(links))...) {
		g.files[path.Join(dir, name)] = file{link: links[name]}
	}
	if g.chance(10) {
		g.files[path.Join(dir, emptyDir)] = directory(0o755, 0)
	}
}

func (g *generator) file() file {
	return file{
		mode:  pick[fs.FileMode](g, 0o644, 0o644, 0o644, 0o644, 0o755, 0o755, 0o600, 0o664),
		owner: pick(g, 0, 0, 0, 0, 0, 1000),
		text:  pick(g, g.unique("text")+"\n", "$WORD {{.Node.ID}}\r\n", "\x00\xff", strings.Repeat("large\n", 2000)),
	}
}

// config adds a config or a secret.
func (g *generator) config(s *service, section string) {
	name := g.unique("item")
	m := mount{kind: configFile, target: "/" + name, readOnly: true}
	if section == "secrets" {
		m.target = "/run/secrets/" + name
	}
	switch inline := s.keys["read_only"] == nil && g.chance(50); { // Compose copies inline content into the container
	case inline && section == "configs" && g.chance(60):
		g.declare(section, name, object{"content": "text " + strings.ReplaceAll(g.text(2), "WORD", "FIXED")}) // Compose misses an edit
	case inline:
		g.files[".env"] = file{mode: 0o644, text: g.files[".env"].text + strings.ToUpper(name) + "=" + g.unique("content") + "\n"}
		g.declare(section, name, object{"environment": strings.ToUpper(name)})
	default:
		m.source = "files/" + name
		g.files[m.source] = g.file()
		g.declare(section, name, object{"file": "./" + m.source})
	}
	var reference any = name
	if g.chance(50) {
		m.target = "/etc/" + section + "/" + name
		long := object{"source": name, "target": m.target}
		// To copy inline content with an owner, Docker 20.10 looks up the container's user on the host.
		if g.chance(50) && (m.source != "" || s.keys["user"] == nil && images[s.image].User == "") {
			long["uid"], long["gid"], long["mode"] = "1000", "50", 0o440
		}
		reference = long
	}
	s.add(section, reference)
	s.mounts = append(s.mounts, m)
}
