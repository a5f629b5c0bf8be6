package operations

import (
	"math/rand/v2"
	"slices"
	"strings"
)

const (
	// interrupt begins a line that is at work on a seed when the next one begins.
	interrupt   = "hurry {1s|4s|7s|9s|12s|20s} "
	disturbance = "{restart-daemon LEADER 1s|restart-daemon DBNODE 1s|reboot DBNODE|reboot n3}"
	openPull    = "pr open {n} bump {backed-db}"
)

// seedOperations are what happens besides previewOperations if previews start with production's data.
var seedOperations = []operation{
	{4, withGit, openPull},
	{2, withGit, "gitswarm volume backup {seed-volume}"},
	{3, withGit, "gitswarm volume backup {seed-volume}\n" + openPull},
	{2, withGit, "commit set {backed-db} {mask=1|mask=2|mask=bad|mask-}"},
	{3, withGit, "commit set {backed-db} {mask=1|mask=2|mask=bad|mask-}\n" + openPull},
	{2, withGit, "commit set {=backed-db} mask=bad\npr open {n} bump {=backed-db}\ncommit set {=backed-db} mask=2"},
	{1, withGit, "commit set {db} backup mask=1"},
	{1, withGit, "commit data {on|off}"},
	{3, withGit, "gitswarm policy grant {git-stack|backed-db} {masked-data|unmasked-data} previews"},
	{1, withGit, "gitswarm policy grant {git-stack} unmasked-data staging"},
	{2, withGit, "gitswarm policy revoke {data-grant}"},
	{2, withGit, "gitswarm policy revoke {data-grant}\n" + openPull},
	{2, withGit, "commit rename {git-stack} stack{n} was\n" + openPull},

	{2, withGit, "pr open {n} set {backed-db} {mask=3|mask=bad|mask-|backup-}"},
	{2, withGit, "pr push {pull} set {backed-db} {mask=3|mask-}\ngitswarm preview reset pr-{pull}"},
	{1, withGit, "pr push {pull} data {on|off}"},
	{3, withGit, "pr fork {n} bump {backed-db}\ngitswarm preview apply --name {pr|ci}-{n} --ref refs/pull/{n}/head --wait"},
	{4, withGit, "gitswarm preview reset {preview}"},
	{2, withGit, "gitswarm volume backup {seed-volume}\ngitswarm preview reset {preview}"},
	{1, withGit, "idle\ngitswarm preview reset {preview}\nvisit"},
	{4, withGit, "pr open {n} set {backed-db} migration={ok|strict|breaking}"},
	{4, withGit, "pr push {pull} set {db} migration={ok|strict|breaking}"},

	{3, withGit, "gitswarm volume backup {seed-volume}\n" + interrupt + openPull + "\n" + disturbance},
	{2, withGit, interrupt + "gitswarm preview reset {preview}\n" + disturbance},
	{2, withGit, interrupt + "pr push {pull} set {db} migration={ok|strict|breaking}\n" + disturbance},
	{2, withGit, interrupt + "pr push {pull} set {=db} migration={strict|breaking}\npr push {pull} set {=db} migration=ok"},
	{2, withGit, interrupt + openPull + "\n{pr close|pr force-push} {n}"},
	{1, withGit, interrupt + openPull + "\ngitswarm preview reset pr-{n}"},
	{2, withGit, "age-seeds\n" + openPull},
	{1, withGit, "gitswarm volume restore {seed}"},
	{1, withGit, "gitswarm volume undo {seed}"},
	{1, withGit, "gitswarm volume restore {seed-volume}"},
	{1, withGit, "gitswarm volume undo {seed-volume}"},
}

// wantsSeeds has its own random stream, so that it does not change the sequences without seeds.
func (g *generator) wantsSeeds(seed uint64) bool {
	return g.cluster.hasFeature("seeds") && (*seededFlag || rand.New(rand.NewPCG(seed, 1)).IntN(2) == 0)
}

// refreshStaging ends a sequence that has a second environment with masked restores into it.
func (g *generator) refreshStaging(seed uint64) {
	const restore = "gitswarm volume restore {=staged-volume} --mask"
	if g.value("staged-volume") != "" && g.wantsSeeds(seed) {
		g.play("commit set {backed-db} mask={1|1|1|bad}")
		g.play(restore + "\ngitswarm volume backup {seed-volume}\n" + restore)
	}
}

// chooseSeeds decides whether previews get data, and then gives about half of the steps to seedOperations.
func (g *generator) chooseSeeds(seed uint64) {
	if g.seeded = g.previews != nil && g.wantsSeeds(seed); !g.seeded {
		return
	}
	var ops []operation
	for i, op := range seedOperations {
		if i == 0 || g.chance(60) {
			ops = append(ops, slices.Repeat([]operation{op}, op.weight)...)
		}
	}
	g.enabled = append(g.enabled, slices.Repeat(ops, 1+len(g.enabled)/len(ops))...)
	g.step("edit data on")
}

// seedAttributes returns the attributes that make a new database a source of seeds.
func (g *generator) seedAttributes() string {
	if !g.seeded {
		return ""
	}
	return g.pick([]string{"", " backup", " backup mask=1", " backup mask=1", " backup mask=1", " backup mask=1"})
}

// releaseData makes the first backups and grants.
func (g *generator) releaseData() {
	if !g.seeded {
		return
	}
	g.backUpVolumes()
	for _, name := range sortedKeys(g.tree.stacks) {
		if g.chance(85) {
			g.play("gitswarm policy grant " + name + " {masked-data|masked-data|unmasked-data} previews")
		}
	}
}

func (g *generator) fromSeeds(kind string) (list []string) {
	switch kind {
	case "backed-db":
		for name, s := range g.tree.services() {
			if s["image"] == "db" && s.hasBackups() {
				list = append(list, name)
			}
		}
	case "seed-volume":
		for _, v := range g.volumeList() {
			if wantsBackup(v) {
				list = append(list, v.ID)
			}
		}
	case "staged-volume":
		for _, volume := range g.fromSeeds("seed-volume") {
			source := strings.Replace(volume, stagingSuffix+"/", "/", 1)
			if source != volume && g.data.histories[g.data.onDisk(source)] != nil {
				list = append(list, volume+" --from "+source)
			}
		}
	case "data-grant":
		list = slices.DeleteFunc(sortedKeys(g.dataGrants), func(grant string) bool { return !strings.HasSuffix(grant, " previews") })
	case "seed":
		for _, s := range g.seedsOnDisk() {
			list = append(list, g.data.nameOf(s.volume)+" SEED")
		}
	}
	return slices.Sorted(slices.Values(list))
}
