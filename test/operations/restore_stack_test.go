package operations

import (
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/swarm"
)

// coversStack reports whether a volume command names a whole stack.
func (w *world) coversStack(c *command) bool {
	return !strings.Contains(c.target(), "/") && w.stack(c.target()).Name != ""
}

// coveredVolumes returns the volumes of a command by their names on disk. For a stack, those are the ones
// that its databases run on, and any others that the command reports.
func (w *world) coveredVolumes(c *command) (volumes []string) {
	if !w.coversStack(c) {
		return []string{w.data.onDisk(c.target())}
	}
	for _, files := range sortedKeys(w.data.histories) {
		volume := withoutSlot(files)
		name := w.data.nameOf(volume)
		if strings.HasPrefix(volume, "/") { // the command covers it only if it has a backup
			if strings.Contains(c.stderr, "restoring "+string(hostdir.VolumeID(swarm.StackName(c.target()), volume))+" ") {
				volumes = append(volumes, volume)
			}
			continue
		}
		runs := slices.ContainsFunc(w.of(c.target()), func(k container) bool { return k.volume == volume })
		// A copy of another stack, or of an earlier time, may lack a volume.
		required := runs && !c.has("--from") && c.namedCopy() == "" && !c.is("volume undo")
		if strings.Contains(c.stderr, "skipping "+name+": its data is intact") && w.hasLostVolume(c.target()) {
			required = false
		}
		if stackOf(name) == c.target() && (required || strings.Contains(c.stderr, "restoring "+name+" ")) {
			volumes = append(volumes, volume)
		}
	}
	return slices.Compact(volumes)
}

func (w *world) hasLostVolume(stack string) bool {
	return slices.ContainsFunc(sortedKeys(w.data.histories), func(files string) bool {
		return stackOf(w.data.nameOf(withoutSlot(files))) == stack && w.isLost(files)
	})
}

// stackState is the rows of a stack's databases when it was backed up or restored as a whole.
type stackState struct {
	id, stack string
	replaced  bool                // by a restore
	rows      map[string]copyList // by container.files
}

var undoOfStack = regexp.MustCompile(`gitswarm volume restore [\w-]+ (\d{8}-\d{6})`)

// noteStackState records what the ID stands for that a backup or a restore of a stack has printed.
func (w *world) noteStackState(c *command) {
	state := stackState{stack: c.target(), replaced: !c.is("volume backup"), rows: map[string]copyList{}}
	if match := undoOfStack.FindStringSubmatch(c.stderr); match != nil && state.replaced {
		state.id = match[1]
	} else if c.exit == 0 && !state.replaced {
		state.id = backupTime.FindString(backupID.FindString(c.stdout))
	}
	if !w.coversStack(c) || state.id == "" {
		return
	}
	for files := range w.data.histories {
		state.rows[files] = w.unchanged(files)
	}
	w.data.stackStates = append(w.data.stackStates, state)
}

// lastStackState returns the newest state of a stack that matches, or the zero value.
func (d *data) lastStackState(stack string, matches func(stackState) bool) stackState {
	for _, state := range slices.Backward(d.stackStates) {
		if state.stack == stack && matches(state) {
			return state
		}
	}
	return stackState{}
}

// namedState returns the state that a restore or undo of a whole stack returns to, or the zero value.
func (w *world) namedState(c *command) stackState {
	return w.data.lastStackState(c.target(), func(s stackState) bool {
		return s.id == c.namedCopy() || c.is("volume undo") && c.namedCopy() == "" && s.replaced
	})
}

// fromOtherStack returns what a restore with --from may give a database.
func (w *world) fromOtherStack(c *command, files string) (copyList, string) {
	source := c.flag("--from")
	if _, name, _ := strings.Cut(w.data.nameOf(withoutSlot(files)), "/"); w.coversStack(c) {
		source += "/" + name
	}
	source = w.data.onDisk(source) + strings.TrimPrefix(files, withoutSlot(files))
	released := w.permits(w.data.nameOf(withoutSlot(source)), "", staging)
	switch {
	case w.data.histories[source] == nil:
		return nil, "no database has run on " + source
	case !released || len(w.maskedBackups(source)) > 0:
		return w.maskedBackups(source), "without a grant, only the masked newest backup of " + source + " may leave production"
	case strings.Contains(c.stderr, "copying its current data") && !strings.Contains(c.stderr, "using its older backups"):
		return w.unchanged(source), "the command said that it copies the current data of " + source
	case w.coversStack(c) && w.isLost(source):
		return w.newestUsable(source), "the data of " + source + " is lost, and its newest usable copy is the default"
	}
	return w.newestBackup(source), "the newest backup of " + source + " is the default"
}
