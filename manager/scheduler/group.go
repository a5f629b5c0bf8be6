package scheduler

import "cmp"

// member returns the best node for a member of a group, or nil. It compares all nodes, because the
// order of a group (nodes before zones) does not follow the tree of a spread. Groups are small.
func (s *search) member() *nodeUsage {
	layout, _ := s.layout()
	for _, area := range s.areas {
		var best *nodeUsage
		for rank, r := range s.cluster.order {
			if !area.has(rank) || best != nil && cmp.Or(layout.Compare(&r.node, &best.node), cmp.Compare(r.tasks, best.tasks)) >= 0 {
				continue
			}
			if s.demand.lacks(r, s.holding(r)).text == "" {
				best = r
			}
		}
		if best != nil {
			return best
		}
	}
	return nil
}
