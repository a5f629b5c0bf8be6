package versions

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const day = 24 * time.Hour

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func spec(name, image string, policy swarm.UpdatePolicy) swarm.Service {
	ref := ParseReference(image)
	return swarm.Service{
		Name: name, Task: swarm.TaskSpec{Image: image}, ImageUpdate: policy,
		Image: swarm.ImageFacts{Manifest: ref.Digest, Platforms: []string{"linux/amd64", "linux/arm64"}},
	}
}

func tracking(image string, track swarm.UpdateTrack, minAge time.Duration) *Service {
	return newService(spec("web", image, swarm.UpdatePolicy{Track: track, MinAge: minAge}), swarm.ServiceUpdates{})
}

// commit returns the service after git has changed its image.
func (s *Service) commit(image string) *Service {
	return newService(spec("web", image, s.Policy), s.ServiceUpdates)
}

// next observes a tag list and returns the reference that would be proposed.
func (s *Service) next(tags string, now time.Time) string {
	if !s.Pins() {
		for _, tag := range s.Watched(Releases(strings.Fields(tags))) {
			s.Observe(tag, "", now)
		}
	}
	if ready := s.Ready(now); len(ready) > 0 {
		return s.Ref.With(ready[0].Tag, ready[0].Digest)
	}
	return ""
}

func expect[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestUpdatesKeepTheShapeOfTheTag(t *testing.T) {
	for _, c := range [][4]string{ // current, track, registry, update
		{"1.2-alpine", "minor", "1.3-alpine 1.4 1.4.1-alpine 2.0-alpine 1.5-alpine3.20 1-alpine", "1.3-alpine"},
		{"1.2.9", "patch", "1.2.10 1.2.8 1.3.0", "1.2.10"},
		{"v1.2", "major", "v2.0 3.0 V4.0 v10.1", "v10.1"},
		{"16", "minor", "17 16.1", ""},
		{"1.2.3.4", "patch", "1.2.3.5", "1.2.3.5"},
		{"1.2.0", "major", "2.0.0-rc1 2.0.0-RC.1 2.0.0beta2 2.0.0-dev 2.0.0b1 2.0.0-SNAPSHOT", ""},
		{"2.0-rc1-alpine", "minor", "2.0-rc2-alpine 2.1-rc1-alpine 2.0-alpine", "2.0-alpine"},
		{"1.0-prefork", "minor", "1.1-prefork 1.2", "1.1-prefork"},
		{"9", "major", "10 20240101 4711 1234567 12e4567", "10"},
		{"1.4.10", "minor", "1.20231001.0 1.5.0", "1.5.0"},
		{"1.20230101.0", "minor", "1.20231001.0", "1.20231001.0"},
		{"3.19", "major", "2021.12 3.20", "3.20"},
		{"24.04", "major", "24.10 25.04", "25.04"},
		{"2025.12.1", "minor", "2026.1.0 2025.12.3", "2025.12.3"},
		{"bookworm-20250113-slim", "minor", "bookworm-20251201-slim bookworm-20260101-slim trixie-20251202-slim", "bookworm-20251201-slim"},
		{"RELEASE.2025-01-20T14-49-07Z", "major", "RELEASE.2026-02-03T01-00-00Z 2027-01-01", "RELEASE.2026-02-03T01-00-00Z"},
		{"sha-1234567", "major", "sha-2345678", ""},
		{"abc1234", "major", "abc1235", ""},
		{"latest", "major", "1 edge", ""},
		{"1", "major", "99999999999999999999999", ""},
	} {
		t.Run(c[0], func(t *testing.T) {
			got := tracking("host:5000/app:"+c[0], swarm.UpdateTrack(c[1]), 0).next(c[2], start)
			expect(t, strings.TrimPrefix(got, "host:5000/app:"), c[3])
		})
	}
}

func TestTracksThatCannotFindAnUpdateAreExplained(t *testing.T) {
	for image, works := range map[string]bool{"app": false, "host:5000/app": false, "app:16": false, "app@d": false, "app:16@d": true, "app:1.2": true} {
		if reason := CheckTrack(image, swarm.TrackMinor); works != (reason == "") {
			t.Errorf("%s: %q", image, reason)
		}
	}
}

func TestHourlyReleasesNeitherStarveUpdatesNorBypassMinAge(t *testing.T) {
	for track, format := range map[swarm.UpdateTrack]string{swarm.TrackMinor: "app:1.%d", swarm.TrackDigest: "app:latest@%d"} {
		for _, merged := range []bool{true, false} {
			s, tags, newest := tracking(fmt.Sprintf(format, 0), track, 3*day), "", 0
			for hour := 1; hour < 300; hour++ {
				now := start.Add(time.Duration(hour) * time.Hour)
				if tags += fmt.Sprintf(" 1.%d", hour); s.Pins() {
					s.Observe("latest", swarm.Digest(fmt.Sprint(hour)), now)
				}
				if image := s.next(tags, now); image != "" {
					before := newest
					if fmt.Sscanf(image, format, &newest); hour-newest < 72 || newest < before {
						t.Fatalf("%s is proposed at hour %d, after %d", image, hour, before)
					}
					if merged {
						s = s.commit(image)
					}
				}
				if hour-newest > 2*72 || len(s.Newer) > maxNewer {
					t.Fatalf("%s: at release %d in hour %d, with %d versions stored", track, newest, hour, len(s.Newer))
				}
			}
		}
	}
}

func TestWithdrawnDigestIsNotProposed(t *testing.T) {
	s := tracking("app:latest@a", swarm.TrackDigest, day)
	for _, digest := range []swarm.Digest{"b", "c", "b"} {
		s.Observe("latest", digest, start)
	}
	expect(t, s.next("", start.Add(day)), "app:latest@b")
	expect(t, s.commit("app:latest@unseen").next("", start.Add(day)), "")
	s.Observe("latest", "a", start)
	expect(t, s.next("", start.Add(day)), "")
}

func TestRevertedUpdateIsNotRepeated(t *testing.T) {
	s := tracking("app:1.2.0", swarm.TrackMinor, 0).commit("app:1.4.0").commit("app:1.2.0")
	expect(t, s.next("1.3.0 1.4.0", start), "")
	expect(t, s.next("1.2.1 1.3.0 1.4.0", start), "app:1.2.1")
	expect(t, s.next("1.4.0 1.4.1", start), "app:1.4.1")

	s = tracking("app:1@a", swarm.TrackDigest, 0).commit("app:1@b").commit("app:1@a")
	s.Observe("1", "b", start)
	expect(t, s.next("", start), "")
}

func TestUnusableVersionsAreSkipped(t *testing.T) {
	s := tracking("app:1.0", swarm.TrackMinor, 0)
	s.reject("1.1", "bad", swarm.RejectRolledBack)
	s.next("1.2 1.3", start)
	v, amd64 := s.Ready(start)[0], swarm.ImageFacts{Manifest: "good", Platforms: []string{"linux/amd64"}}
	node := func(arch string) swarm.Node {
		return swarm.Node{Description: swarm.NodeDescription{OS: "linux", Arch: arch}}
	}
	expect(t, s.Check(v, amd64, []swarm.Node{node("amd64"), node("arm64")}), false)
	expect(t, s.Check(v, amd64, []swarm.Node{node("amd64"), node("riscv64")}), true)
	expect(t, s.Check(v, swarm.ImageFacts{Manifest: "bad"}, nil), false)
	expect(t, s.Check(v, swarm.ImageFacts{}, nil), false)
	expect(t, s.next("", start), "app:1.2")
}

func content(tag string) *swarm.Stack {
	stack := &swarm.Stack{Name: "shop"}
	for _, name := range []string{"db", "web"} {
		s := spec(name, name+":"+tag, swarm.UpdatePolicy{Track: swarm.TrackMinor, Commit: true})
		s.Image.Manifest, s.Backup = swarm.Digest(tag), &swarm.BackupPolicy{Volume: name}
		stack.Services = append(stack.Services, s)
	}
	return stack
}

func rolledBack() swarm.StackRecord {
	bad := swarm.Rendered{Content: "1.1", Author: Author}
	return swarm.StackRecord{
		Head: bad, Accepted: bad, Healthy: swarm.Rendered{Content: "1.0"}, Rollout: swarm.Rollout{To: bad, Phase: swarm.PhaseRolledBack},
		History: []swarm.Ended{{To: bad, Phase: swarm.PhaseRolledBack}}, Quarantine: []swarm.Quarantined{{Content: "1.1"}},
	}
}

func TestRolledBackVersionOutlivesTheQuarantine(t *testing.T) {
	k := NewStack(rolledBack(), content("1.0"), content("1.0"))
	for _, pair := range Rollbacks(k.Record) {
		k.NoteRollback(content(string(pair[0])), content(string(pair[1])))
	}
	for i := range 2 * maxRejected {
		k.Services[1].reject("edge", swarm.Digest(fmt.Sprint(i)), swarm.RejectReplaced)
	}
	k = NewStack(swarm.StackRecord{Updates: swarm.StackUpdates{Services: k.State(start)}}, content("1.0"), content("1.0"))
	expect(t, k.Services[1].next("1.1", start), "")
	expect(t, k.Services[1].next("1.1 1.2", start), "web:1.2")
}

func TestUpdateAfterARollbackRevertsTheOtherFailedImages(t *testing.T) {
	k, chosen := NewStack(rolledBack(), content("1.1"), content("1.0")), map[string]swarm.ImageVersion{"web": {Tag: "1.2"}}
	const changes = "[{db db:1.1 db:1.0 true} {web web:1.1 web:1.2 false}]"
	expect(t, k.Settled(), true)
	expect(t, fmt.Sprint(k.Changes(nil)), "[] []")
	expect(t, fmt.Sprint(k.Changes(chosen)), changes+" []")
	k.Record.Head.Author = "Ana"
	expect(t, fmt.Sprint(k.Changes(chosen)), "[] "+changes)
	expect(t, NewStack(rolledBack(), content("1.0"), content("1.0")).Settled(), false) // it failed for another reason
}
