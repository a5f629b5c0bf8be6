package holds

import (
	"time"
	_ "time/tzdata" // for hosts without a time zone database

	"github.com/gitswarm/gitswarm/swarm"
)

// NextWindow returns when the next deployment window opens, in that window's time zone. It returns
// the zero time if a window is open now, or if the rules have none.
func NextWindow(rules *swarm.DeployRules, now time.Time) (next time.Time) {
	if rules == nil {
		return time.Time{}
	}
	for _, w := range rules.Windows {
		zone, err := time.LoadLocation(w.Zone)
		if err != nil { // the zone was valid on the manager that read the commit
			zone = time.UTC
		}
		at := firstOpen(w, now.In(zone))
		if at.Equal(now) {
			return time.Time{}
		}
		if next.IsZero() || at.Before(next) {
			next = at
		}
	}
	return next
}

// isOpen goes by the wall clock: a time that DST repeats is open twice, and one that it skips never.
func isOpen(w swarm.Window, t time.Time) bool {
	minute := t.Hour()*60 + t.Minute()
	today, yesterday := w.Days&(1<<t.Weekday()) != 0, w.Days&(1<<((t.Weekday()+6)%7)) != 0
	if w.From < w.To {
		return today && w.From <= minute && minute < w.To
	}
	return today && minute >= w.From || yesterday && minute < w.To
}

// firstOpen returns the first instant from t on at which the window is open. A window opens only
// when the clock shows its start or is changed. DST can skip it once, so two weeks are searched.
func firstOpen(w swarm.Window, t time.Time) time.Time {
	const day = 24 * 60
	for limit := t.AddDate(0, 0, 15); t.Before(limit) && !isOpen(w, t); {
		minutes := (w.From-t.Hour()*60-t.Minute()+day-1)%day + 1
		next := t.Truncate(time.Minute).Add(time.Duration(minutes) * time.Minute)
		if _, change := t.ZoneBounds(); change.After(t) && change.Before(next) {
			next = change
		}
		t = next
	}
	return t
}
