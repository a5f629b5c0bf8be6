package operations

import (
	"slices"
	"strings"
)

// mountKinds are the ways to mount data besides a stack's own named volume. Other operations add external volumes.
var mountKinds = []string{anonymousVolume, imageVolume, dataDirectory, gitDirectory, hostDir}

// mountOperations change how data is mounted, and try to start a second server on it.
var mountOperations = []operation{
	{3, anywhere, "commit set {db} volume={mount} was-"},
	{3, anywhere, "commit rename {db} renamed{n}"},
	{2, anywhere, "commit rename {db} renamed{n}\ngitswarm approve PLAN\ncommit revert"},
	{2, anywhere, "commit remove {db}\ngitswarm approve PLAN\ncommit revert"},
	{3, anywhere, "commit bump {db}"},
	{2, anywhere, "gitswarm scale {=db}=0 --wait\ngitswarm scale {=db}=1 --wait"},
	{2, anywhere, "gitswarm scale {server}=2 --yes --wait"},
	{1, anywhere, "commit set {server} replicas=2"},
	{2, anywhere, "commit add {second-server}"},
	{2, anywhere, "commit add {other-stack}/app{n} shares\ngitswarm scale {sharer}={2|3} --wait"},
	{1, anywhere, "commit set {db} volume=missing{n} external was-"},
	{3, multiNode, "reboot {data-node}"},
	{3, multiNode, "power-off {=data-node}\npower-on {=data-node}"},
	{3, multiNode, "gitswarm node drain {=data-node} --keep-volumes --yes\nreboot {=data-node}\ngitswarm node activate {=data-node}"},
	{3, multiNode, "gitswarm node drain {=data-node} --yes\ngitswarm node activate {=data-node}"},
}

// chooseMounts decides whether a sequence mounts data in other ways than by name, and in which.
func (g *generator) chooseMounts() {
	possible := !g.local && g.previews == nil && g.sites == nil
	if !possible || !*mountsFlag && g.chance(35) {
		return
	}
	g.mounts = []string{g.pick(mountKinds), g.pick(mountKinds), g.pick(mountKinds)}
	for _, op := range mountOperations {
		if g.chance(60) && (op.where == anywhere || len(g.nodes) > 1) {
			g.enabled = append(g.enabled, slices.Repeat([]operation{op}, op.weight)...)
		}
	}
}

// mountAttributes returns what a new service of an image has in such a sequence.
func (g *generator) mountAttributes(image, name string) (text string) {
	if g.mounts == nil {
		return ""
	}
	switch {
	case image == "app" && g.chance(40):
		text += " unused"
	case image == "db" && g.chance(70):
		text += " volume=" + g.mountOf(name)
	case image == "member" && g.chance(30):
		text += " volume=" + g.pick([]string{anonymousVolume, imageVolume})
	}
	if image == "db" && g.chance(50) {
		text += " server"
	}
	return text
}

func (g *generator) mountOf(name string) string {
	return strings.Replace(g.pick(g.mounts), hostDir, hostDir+"/"+name, 1)
}

func (g *generator) fromMounts(kind string) (list []string) {
	if kind == "mount" {
		return []string{g.mountOf("other" + g.value("n"))}
	}
	services := g.tree.services()
	for _, name := range sortedKeys(services) {
		s := services[name]
		sharedByReplicas := s.isServer() && !s.has("quorum") && s["volume"] != anonymousVolume && s["volume"] != imageVolume
		switch {
		case kind == "server" && sharedByReplicas, kind == "sharer" && s.has("shares"):
			list = append(list, name)
		case kind == "second-server" && s.isServer() && (s.ownsVolume() || s.onHost()):
			list = append(list, stackOf(name)+"/db"+g.value("n")+" server rival volume="+s["volume"])
		}
	}
	return list
}
