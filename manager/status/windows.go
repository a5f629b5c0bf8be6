package status

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/swarm"
)

// RecoveryWindow is the API view of a period to any moment of which a continuous backup can be restored.
type RecoveryWindow struct {
	ID     string     `json:"id"`
	From   *time.Time `json:"from,omitempty" doc:"earliest moment, by the database's clock; absent until a base backup is usable"`
	Until  *time.Time `json:"until,omitempty" doc:"latest moment that is known to be uploaded; it is recorded once a minute"`
	Size   int64      `json:"size" doc:"bytes on the backup target, roughly"`
	Ending string     `json:"ending,omitempty" enum:"replaced,gap,disabled" doc:"why it no longer grows"`
	Drill  *Drill     `json:"drill,omitempty" doc:"latest restore drill"`

	Problem string `json:"problem,omitempty" doc:"why uploads fail, or what caused the gap"`
	Damage  string `json:"damage,omitempty" doc:"an object that is missing or corrupt"`
	Warning string `json:"warning,omitempty" doc:"what a restore does not bring back"`
}

// RecoveryWindowOf returns the API view of a recovery window, or nil for the zero value.
func RecoveryWindowOf(w continuous.Window) *RecoveryWindow {
	if w.ID == "" {
		return nil
	}
	from, until, _ := w.Period()
	return &RecoveryWindow{
		ID: w.ID, From: optionalTime(from), Until: optionalTime(until), Size: w.Size, Ending: string(w.Ending),
		Drill: drillOf(w.Drill), Problem: w.Problem, Damage: w.Damage, Warning: w.Warning,
	}
}

// WholeSeconds returns the period for display, rounded inwards so that both ends can be restored. A period
// without a whole second is not rounded. From and Until must be set.
func (w RecoveryWindow) WholeSeconds() (from, until time.Time) {
	from, until = w.From.Add(time.Second-1).Truncate(time.Second), w.Until.Truncate(time.Second)
	if from.After(until) {
		return *w.From, *w.Until
	}
	return from, until
}

// WindowBackups returns the recovery windows of a volume, or of all volumes, as entries of the list of backups.
func (s Snapshot) WindowBackups(id swarm.VolumeID) (views []Backup) {
	windows := s.Windows
	if id != "" {
		windows = s.windowsOf(id)
	}
	for _, w := range windows {
		view := Backup{
			Volume: s.shown(w.Volume), ID: w.ID, Began: w.Began, Ended: new(cmp.Or(w.Uploaded.Time, w.Began)), Size: w.Size,
			UID: w.Stamp.UID, Generation: w.Stamp.Generation, Type: string(swarm.Postgres),
			Drill: drillOf(w.Drill), Warning: w.Warning, Window: RecoveryWindowOf(w),
		}
		if w.Target != "" {
			view.Where = "target " + w.Target
		}
		view.Note = cmp.Or(w.Damage, w.Problem, w.Drill.Problem, w.Warning)
		view.Usable = len(s.copiesWith(w.Volume, nil).Named(w.ID, "").Usable()) > 0
		views = append(views, view)
	}
	return views
}

// windowsOf returns the recovery windows of a volume, oldest first.
func (s Snapshot) windowsOf(id swarm.VolumeID) []continuous.Window {
	from := sort.Search(len(s.Windows), func(i int) bool { return s.Windows[i].Volume >= id })
	to := sort.Search(len(s.Windows), func(i int) bool { return s.Windows[i].Volume > id })
	return s.Windows[from:to]
}

// lastWindow returns the most recent window of the volume that matches.
func (p *protected) lastWindow(matches func(continuous.Window) bool) (continuous.Window, bool) {
	for _, w := range slices.Backward(p.windowsOf(p.id)) {
		if matches(w) {
			return w, true
		}
	}
	return continuous.Window{}, false
}

// newestWindow returns the usable window with the newest data, or nil. One of another major version than the
// database's cannot be restored.
func (p *protected) newestWindow() *RecoveryWindow {
	c, _ := p.list().OfKind(copies.Window).Usable().Where(func(c copies.Copy) bool {
		return !slices.ContainsFunc(p.backedUpBy, func(s swarm.Service) bool {
			return s.Image.Major != "" && s.Image.Major != c.Window.Server.Major
		})
	}).Newest()
	return RecoveryWindowOf(c.Window)
}

func isContinuous(service swarm.Service) bool {
	return service.Backup != nil && service.Backup.Continuous > 0
}

// ContinuousChanges says for which volumes continuous backups begin or end. The stack before may be nil.
func ContinuousChanges(before, after *swarm.Stack) (found []swarm.Finding) {
	onlyIn := func(stack, other *swarm.Stack, format string) {
		for _, service := range stack.Services {
			same := func(s swarm.Service) bool { return isContinuous(s) && s.Backup.Volume == service.Backup.Volume }
			if isContinuous(service) && !slices.ContainsFunc(other.Services, same) {
				found = append(found, protectionWarning(service, "backup.continuous", format, service.Backup.Volume))
			}
		}
	}
	before = cmp.Or(before, &swarm.Stack{})
	onlyIn(after, before, "continuous backups of volume %s begin; it can be restored to any moment after its first base backup")
	onlyIn(before, after, "continuous backups of volume %s end; later writes can be restored only from a backup")
	return found
}
