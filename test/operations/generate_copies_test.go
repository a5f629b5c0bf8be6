package operations

import (
	"slices"
	"strings"
)

// copyOperations are what happens besides operations if nodes die and return.
var copyOperations = []operation{
	{8, multiNode, "power-off {data-node}"},
	{2, multiNode, "power-off {worker}"},
	{2, multiNode, "gitswarm volume sync {protected}\npower-off {data-node}"},
	{6, multiNode, "power-on {down}"},
	{1, multiNode, "gitswarm node rm --force {down}"},
	{1, multiNode, "gitswarm node rm {down} --yes"},
	{12, multiNode, "gitswarm volume failover {lost} --yes"},
	{6, multiNode, "gitswarm volume restore {lost}"},
	{2, multiNode, "gitswarm volume abandon {lost} --yes"},
	{4, multiNode, "gitswarm volume abandon {lost-directory} --yes"},
	{3, multiNode, "gitswarm volume adopt {left-behind}"},
	{6, multiNode, "follow {lost}"},
	{4, multiNode, "gitswarm volume backup {protected}"},
	{6, multiNode, "gitswarm volume restore {restorable}"},
	{2, multiNode, "gitswarm volume restore {restorable} BACKUP"},
	{4, multiNode, "gitswarm volume restore {restorable-directory}"},
	{6, multiNode, "gitswarm volume restore {protected|lost|set-aside} COPY{1|2|3|4}"},
	{2, multiNode, "gitswarm backup download {=restorable} -o FILE\ngitswarm volume restore {=restorable} --file FILE"},
	{1, multiNode, "gitswarm volume open {restorable} -- /busybox ls /data"},
	{2, multiNode, "gitswarm volume open {protected|lost} COPY{1|2|3|4} -- /busybox ls /data"},
	{8, multiNode, "gitswarm volume undo {set-aside}"},
	{2, multiNode, "gitswarm volume undo {set-aside} ASIDE"},
	{4, multiNode, "gitswarm volume restore {=restorable}\npower-on {down}\ngitswarm volume undo {=restorable}"},
	{1, multiNode, "gitswarm volume sync {protected}"},
	{3, multiNode, "gitswarm volume move {protected} {worker}"},
	{1, multiNode, "gitswarm volume move {lost} {node}"},
	{1, multiNode, "gitswarm node drain {=node} --yes\ngitswarm node activate {=node}"},
	{1, multiNode, "gitswarm node drain {down} --yes"},
	{1, multiNode, "gitswarm stop shop --wait"},
	{1, multiNode, "gitswarm start shop --wait"},

	{2, multiNode, "gitswarm volume backup {stack}"},
	{3, multiNode, "gitswarm volume restore {stack}"},
	{2, multiNode, "gitswarm volume backup {=stack}\ngitswarm volume restore {=stack} SET"},
	{1, multiNode, "gitswarm volume restore {=stack}\ngitswarm volume undo {=stack}"},
	{1, multiNode, "commit staging on\ngitswarm source add --env staging --yes"},
	{1, multiNode, "gitswarm volume restore {=staged}-staging --from {=staged}"},
	{5, multiNode, "gitswarm policy grant {=staged} unmasked-data staging\n" +
		"gitswarm volume restore {=staged}-staging --from {=staged}"},
}

// bucketOperations change between two backup targets.
var bucketOperations = []operation{
	{3, anywhere, "gitswarm backup target add {spare-bucket} BUCKET"},
	{3, anywhere, "gitswarm backup target add {spare-bucket} BUCKET --default"},
	{2, anywhere, "gitswarm backup target set {target} --default"},
	{1, anywhere, "gitswarm backup target rm {target}"},
	{3, anywhere, "gitswarm backup target rm {target} --force"},
	{4, anywhere, "gitswarm volume backup {protected}"},
}

var bucketNames = []string{"first", "second"}

// chooseCopies decides whether nodes die in a sequence, and then gives about two thirds of its steps to that.
func (g *generator) chooseCopies() {
	possible := len(g.workers()) > 0 && g.sites == nil && g.previews == nil
	if g.mortal = possible && (*copiesFlag || g.chance(35)); !g.mortal {
		return
	}
	all := copyOperations
	if g.hasBuckets = g.chance(50); g.hasBuckets {
		all = slices.Concat(all, bucketOperations)
	}
	scale := 1 + len(g.enabled)/20 // most of these operations are possible only at times
	for _, op := range all {
		if g.chance(60+5*op.weight) && !slices.ContainsFunc(op.commands(), func(args []string) bool { return !g.cluster.hasCommand(args) }) {
			g.enabled = append(g.enabled, slices.Repeat([]operation{op}, scale*op.weight)...)
		}
	}
}

// protection returns the attributes that give a new database copies.
func (g *generator) protection(attributes []string) (text string) {
	for _, attribute := range []string{"backup", "standby"} {
		if g.mortal && !slices.Contains(attributes, attribute) && g.chance(85) {
			text += " " + attribute
		}
	}
	return text
}

// makeCopies puts the first volumes on nodes that can die, and stands in for the schedules of their backups.
func (g *generator) makeCopies() {
	if !g.mortal {
		return
	}
	if g.hasBuckets && g.chance(70) {
		g.play("gitswarm backup target add first BUCKET")
	}
	for _, k := range g.running {
		if k.env["ROLE"] == "db" && !strings.HasPrefix(k.volume, "/") && !slices.Contains(g.workers(), k.node) && g.chance(80) {
			g.play("gitswarm volume move " + k.volume + " {worker}")
		}
	}
	g.backUpVolumes()
}

func (g *generator) fromCopies(kind string) (list []string) {
	switch kind {
	case "down":
		return g.down
	case "staged":
		for _, st := range g.status.Stacks {
			if source, staged := strings.CutSuffix(st.Name, stagingSuffix); staged {
				list = append(list, source)
			}
		}
		return list
	case "target", "spare-bucket":
		return slices.DeleteFunc(slices.Clone(bucketNames), func(name string) bool { return g.targets[name] != (kind == "target") })
	}
	for _, files := range sortedKeys(g.data.histories) {
		h, copies, volume := g.data.histories[files], g.data.copies[files], g.data.nameOf(withoutSlot(files))
		switch {
		case kind == "data-node" && slices.Contains(g.workers(), h.node):
			list = append(list, h.node)
		case kind == "lost-directory" && strings.HasPrefix(files, "/") && slices.Contains(g.down, h.node):
			list = append(list, files+" --node "+h.node)
		case kind == "restorable-directory" && strings.HasPrefix(files, "/") && len(copies.ofKind(backup)) > 0:
			list = append(list, files)
		case strings.HasPrefix(files, "/"):
		case kind == "lost" && g.isLost(files), kind == "protected" && len(copies.ofKind(inPlace).on(h.node)) > 0 && !g.isLost(files),
			kind == "restorable" && len(copies.ofKind(backup)) > 0, kind == "set-aside" && len(copies.ofKind(aside)) > 0:
			list = append(list, volume)
		case kind == "left-behind" && g.isLost(files):
			for _, c := range g.leftByMoves(files) {
				list = append(list, volume+" --node "+c.place)
			}
		}
	}
	return list
}
