package notify

import (
	"cmp"

	"github.com/gitswarm/gitswarm/manager/news"
	"github.com/gitswarm/gitswarm/manager/store"
)

// nameEnvironments sets the environment of notifications about a stack or source.
func nameEnvironments(view *store.View, notifications []news.Alert) {
	for i, n := range notifications {
		record, _ := view.Stack(n.Stack)
		source, _ := view.Source(cmp.Or(n.Source, record.Of()))
		notifications[i].Environment = source.EnvironmentName()
	}
}
