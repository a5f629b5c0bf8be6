package versions

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	defaultInterval = 6 * time.Hour

	// fallbacks is how many of the highest versions are considered, in case the first ones are unusable.
	fallbacks = 3

	// maxNewer and maxRejected bound the state of one service.
	maxNewer    = 24
	maxRejected = 100
)

// Service is a service as git defines it, together with what is known about its versions.
type Service struct {
	swarm.ServiceUpdates
	Policy swarm.UpdatePolicy
	Ref    Reference
	Facts  swarm.ImageFacts
}

// newService adapts a copy of the stored state to the image that git has now.
func newService(spec swarm.Service, stored swarm.ServiceUpdates) *Service {
	s := &Service{Policy: spec.ImageUpdate, Ref: ParseReference(spec.Task.Image), Facts: spec.Image}
	s.Service, s.Image = spec.Name, spec.Task.Image
	before := ParseReference(stored.Image)
	if before.Name != s.Ref.Name {
		return s
	}
	s.Newer, s.Rejected = slices.Clone(stored.Newer), slices.Clone(stored.Rejected)
	if before == s.Ref {
		return s
	}
	// Without this, the cluster would undo a `git revert` of an update.
	if change(before.Tag, s.Ref.Tag) == "" && (before.Tag != s.Ref.Tag || before.Digest != "") {
		s.reject(before.Tag, before.Digest, swarm.RejectReplaced)
	}
	if !s.dropThrough(s.Ref.Tag, s.Facts.Manifest) { // a digest that was never seen is probably the newest
		s.drop(func(_ int, v swarm.ImageVersion) bool { return v.Tag == s.Ref.Tag })
	}
	return s
}

// Interval returns the time between two checks of the registry.
func (s *Service) Interval() time.Duration { return cmp.Or(s.Policy.Interval, defaultInterval) }

// Pins reports whether updates write a digest.
func (s *Service) Pins() bool { return s.Policy.Track == swarm.TrackDigest || s.Ref.Digest != "" }

// Watched returns the tags to observe, given the repository's releases.
func (s *Service) Watched(releases []Tag) []string {
	var tags []string
	current, _ := ParseTag(s.Ref.Tag)
	for _, release := range releases {
		if len(tags) < fallbacks && allows(s.Policy.Track, current.changeTo(release)) && !s.rejects(release.Text, "") {
			tags = append(tags, release.Text)
		}
	}
	if s.Pins() {
		tags = append(tags, s.Ref.Tag)
	}
	return tags
}

// Observe records that the registry has a tag. The digest is set if the service pins digests.
//
// Each version ages by itself and is never evicted by a newer one. If only the newest version aged,
// an image that is released more often than min_age would never be updated.
func (s *Service) Observe(tag string, digest swarm.Digest, now time.Time) {
	s.prune(now)
	seen := swarm.ImageVersion{Tag: tag, Digest: digest, FirstSeen: now}
	switch at := s.index(tag, digest); {
	case at >= 0, digest == s.Facts.Manifest && tag == s.Ref.Tag:
		// If the tag moved back, the publisher has withdrawn its later digests.
		s.drop(func(i int, v swarm.ImageVersion) bool { return i > at && v.Tag == tag })
	case s.eligible(seen) && len(s.Newer) < maxNewer:
		at = slices.IndexFunc(s.Newer, func(v swarm.ImageVersion) bool { return change(tag, v.Tag) != "" })
		if at < 0 {
			at = len(s.Newer)
		}
		s.Newer = slices.Insert(s.Newer, at, seen)
	}
}

// Ready returns the versions that have reached min_age, highest first. The caller proposes the first
// one that passes Check.
func (s *Service) Ready(now time.Time) []swarm.ImageVersion {
	var ready []swarm.ImageVersion
	for _, v := range slices.Backward(s.Newer) {
		if len(ready) < fallbacks && s.eligible(v) && s.mature(v, now) {
			ready = append(ready, v)
		}
	}
	return ready
}

// Check reports whether a version from Ready can replace the current image, and records the reason
// if not. The facts are zero if the registry no longer has the version.
func (s *Service) Check(v swarm.ImageVersion, facts swarm.ImageFacts, nodes []swarm.Node) bool {
	at := s.index(v.Tag, v.Digest)
	if facts.Manifest == "" {
		s.drop(func(i int, _ swarm.ImageVersion) bool { return i == at })
		return false
	}
	unusable := ""
	for _, node := range nodes {
		platform := node.Description.OS + "/" + node.Description.Arch
		if slices.Contains(s.Facts.Platforms, platform) && !slices.Contains(facts.Platforms, platform) {
			unusable = "no image for " + platform
		}
	}
	for _, r := range s.Rejected {
		if r.Reason == swarm.RejectRolledBack && r.Digest == facts.Manifest {
			unusable = "same image as " + r.Tag + ", which was rolled back"
		}
	}
	s.Newer[at].Unusable = unusable
	return unusable == ""
}

// Predates reports whether an image was built so long before t that a backport or a rebuild does not
// explain it. Reproducible builds have dates such as 1970 or 1980, which say nothing.
func Predates(built, t time.Time) bool {
	return built.Year() >= 2013 && built.AddDate(0, 6, 0).Before(t)
}

// CheckAge is like Check for the dates on which a version and the current image were built. A higher
// but much older tag is left over from another numbering scheme, and would be a downgrade.
func (s *Service) CheckAge(v swarm.ImageVersion, built, current time.Time) bool {
	if !Predates(built, current) {
		return true
	}
	s.Newer[s.index(v.Tag, v.Digest)].Unusable = "built on " + built.UTC().Format(time.DateOnly) + ", long before the current image"
	return false
}

func (s *Service) mature(v swarm.ImageVersion, now time.Time) bool {
	return !now.Before(v.FirstSeen.Add(s.Policy.MinAge))
}

func (s *Service) eligible(v swarm.ImageVersion) bool {
	if s.Policy.Track == "" || s.Pins() != (v.Digest != "") || s.rejects(v.Tag, v.Digest) {
		return false
	}
	if v.Tag == s.Ref.Tag {
		return s.Pins() && v.Digest != s.Facts.Manifest
	}
	return allows(s.Policy.Track, change(s.Ref.Tag, v.Tag))
}

// rejects reports whether a version is ruled out. A rejected version also rules out the lower ones
// that are the same kind of update: after 1.4, a service on 1.2.0 is offered 1.2.1 but not 1.3.
func (s *Service) rejects(tag string, digest swarm.Digest) bool {
	return slices.ContainsFunc(s.Rejected, func(r swarm.RejectedVersion) bool {
		if tag == s.Ref.Tag {
			return r.Digest == digest
		}
		return r.Tag == tag || change(tag, r.Tag) != "" && change(s.Ref.Tag, tag) == change(s.Ref.Tag, r.Tag)
	})
}

func (s *Service) reject(tag string, digest swarm.Digest, reason swarm.RejectReason) {
	if slices.ContainsFunc(s.Rejected, func(r swarm.RejectedVersion) bool {
		return r.Tag == tag && (digest == "" || r.Digest == digest) && (r.Reason == reason || r.Reason == swarm.RejectRolledBack)
	}) {
		return
	}
	if len(s.Rejected) >= maxRejected {
		oldest := max(0, slices.IndexFunc(s.Rejected, func(r swarm.RejectedVersion) bool { return r.Reason != swarm.RejectRolledBack }))
		s.Rejected = slices.Delete(s.Rejected, oldest, oldest+1)
	}
	s.Rejected = append(s.Rejected, swarm.RejectedVersion{Tag: tag, Digest: digest, Reason: reason})
	s.dropThrough(tag, digest)
}

// prune forgets the versions that can no longer be proposed.
func (s *Service) prune(now time.Time) {
	ready := s.Ready(now)
	s.drop(func(_ int, v swarm.ImageVersion) bool {
		return !s.eligible(v) || s.mature(v, now) && !slices.Contains(ready, v) && v.Tag != s.Ref.Tag
	})
	// Digests of the current tag rank lowest, but only a later digest supersedes them.
	var digests []swarm.Digest
	for _, v := range s.Newer {
		if v.Tag == s.Ref.Tag && s.mature(v, now) {
			digests = append(digests, v.Digest)
		}
	}
	if surplus := len(digests) - fallbacks; surplus > 0 {
		s.dropThrough(s.Ref.Tag, digests[surplus-1])
	}
}

// dropThrough forgets a digest of a tag and its earlier digests. It reports whether it was known.
func (s *Service) dropThrough(tag string, digest swarm.Digest) bool {
	at := s.index(tag, digest)
	s.drop(func(i int, v swarm.ImageVersion) bool { return i <= at && v.Tag == tag })
	return at >= 0
}

func (s *Service) index(tag string, digest swarm.Digest) int {
	return slices.IndexFunc(s.Newer, func(v swarm.ImageVersion) bool { return v.Tag == tag && v.Digest == digest })
}

// drop leaves nil instead of an empty slice, so that the state compares equal to its stored form.
func (s *Service) drop(match func(int, swarm.ImageVersion) bool) {
	var kept []swarm.ImageVersion
	for i, v := range s.Newer {
		if !match(i, v) {
			kept = append(kept, v)
		}
	}
	s.Newer = kept
}
