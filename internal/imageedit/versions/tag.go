// Package versions decides which image updates to propose and when their rollout may start. It
// orders tags, ages and rejects versions, and writes the text of commits and pull requests. It does
// no I/O; package imageupdate supplies the registry's responses and acts on the decisions.
package versions

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Reference is an image reference as it is written in git.
type Reference struct {
	Name   string
	Tag    string // empty if the reference has only a digest
	Digest swarm.Digest
}

// ParseReference splits a valid image reference.
func ParseReference(image string) Reference {
	name, tag, digest := swarm.SplitImage(image)
	ref := Reference{Name: name, Tag: strings.TrimPrefix(tag, ":"), Digest: swarm.Digest(strings.TrimPrefix(digest, "@"))}
	if tag == "" && digest == "" {
		ref.Tag = "latest"
	}
	return ref
}

// With returns the reference of another version of the image. The digest may be empty.
func (r Reference) With(tag string, digest swarm.Digest) string {
	if digest == "" {
		return r.Name + ":" + tag
	}
	return r.Name + ":" + tag + "@" + string(digest)
}

// Tag is a tag that contains a version.
type Tag struct {
	Text string

	shape      string // the tag without its version numbers and pre-release label
	numbers    []int
	prerelease bool
}

var (
	// A tag is a prefix, a date or dotted numbers, a pre-release label and a suffix.
	tagPattern = regexp.MustCompile(`^([A-Za-z_.-]*)` +
		`(20\d\d-\d\d-\d\d(?:T\d\d-\d\d-\d\dZ)?|\d{1,14}(?:\.\d{1,14}){0,3})` +
		`((?i:[-._]?(?:alpha|beta|rc|preview|pre)(?:\.?\d+)?))?` +
		`([-._][\w.-]*)?$`)
	compactDate = regexp.MustCompile(`^(20\d\d)(0[1-9]|1[0-2])([0-3]\d)(\d{4}|\d{6})?$`)
	commitHash  = regexp.MustCompile(`[0-9a-f]{7}$`)
	digits      = regexp.MustCompile(`\d+`)
)

// maxTagLength is the limit of the OCI distribution specification.
const maxTagLength = 128

// ParseTag reports false for a tag without a version, such as "latest" or a commit hash.
func ParseTag(text string) (Tag, bool) {
	if len(text) > maxTagLength {
		return Tag{}, false
	}
	match := tagPattern.FindStringSubmatch(text)
	if match == nil {
		return Tag{}, false
	}
	prefix, version, suffix := match[1], match[2], match[4]
	layout, parts := digits.ReplaceAllString(version, "#"), digits.FindAllString(version, -1)
	if date := compactDate.FindStringSubmatch(version); date != nil {
		layout, parts = strings.Repeat("#", len(version)), date[1:]
	} else if len(parts) == 1 && commitHash.MatchString(prefix+version) {
		return Tag{}, false
	}
	tag := Tag{Text: text, shape: prefix + layout + suffix, prerelease: match[3] != ""}
	for _, part := range parts {
		n, _ := strconv.Atoi(part) // a date without a time of day has an empty part
		tag.numbers = append(tag.numbers, n)
	}
	return tag, true
}

// Releases returns the tags that are versions and not pre-releases, highest first.
func Releases(tags []string) []Tag {
	var releases []Tag
	for _, text := range tags {
		if tag, ok := ParseTag(text); ok && !tag.prerelease {
			releases = append(releases, tag)
		}
	}
	slices.SortFunc(releases, func(a, b Tag) int {
		return cmp.Or(slices.Compare(b.numbers, a.numbers), cmp.Compare(a.Text, b.Text))
	})
	return releases
}

// tracks lists the kinds of version change by the position of the first number that differs.
var tracks = []swarm.UpdateTrack{swarm.TrackMajor, swarm.TrackMinor, swarm.TrackPatch}

// changeTo returns the kind of update from t to next, or "" if next is not an update of t.
func (t Tag) changeTo(next Tag) swarm.UpdateTrack {
	if t.shape == "" || t.shape != next.shape || next.prerelease {
		return ""
	}
	// Some repositories mix schemes. 2021.12 and build 4711 do not follow 3.19 and 9.
	if next.numbers[0] > 10*t.numbers[0]+99 {
		return ""
	}
	for i, n := range next.numbers {
		if n < t.numbers[i] || n > 2000_00_00 && t.numbers[i] < 10_000 { // nor does 1.20231001 follow 1.4
			return ""
		} else if n > t.numbers[i] {
			return tracks[min(i, len(tracks)-1)]
		}
	}
	if t.prerelease {
		return swarm.TrackPatch
	}
	return ""
}

func change(from, to string) swarm.UpdateTrack {
	a, _ := ParseTag(from)
	b, _ := ParseTag(to)
	return a.changeTo(b)
}

// Precedes reports whether the second tag is an update of the first.
func Precedes(older, newer string) bool { return change(older, newer) != "" }

// Ahead reports whether a rejected version would otherwise still be an update of an image.
func Ahead(r swarm.RejectedVersion, image string, digest swarm.Digest) bool {
	tag := ParseReference(image).Tag
	// Every digest update replaces a digest, so a replaced one is usually older.
	return change(tag, r.Tag) != "" || r.Tag == tag && r.Digest != "" && r.Digest != digest && r.Reason != swarm.RejectReplaced
}

func allows(track, change swarm.UpdateTrack) bool {
	limit := slices.Index(tracks, track)
	return limit >= 0 && slices.Index(tracks, change) >= limit
}

// Newest returns the highest release that is an update of t of exactly the given kind, or "".
func (t Tag) Newest(releases []Tag, kind swarm.UpdateTrack) string {
	for _, release := range releases {
		if t.changeTo(release) == kind {
			return release.Text
		}
	}
	return ""
}

// CheckTrack explains why a track can never find a newer tag for an image, or returns "".
func CheckTrack(image string, track swarm.UpdateTrack) string {
	ref := ParseReference(image)
	tag, versioned := ParseTag(ref.Tag)
	switch {
	case ref.Tag == "":
		return "the image has a digest but no tag to follow; write it as NAME:TAG@DIGEST"
	case track == swarm.TrackDigest, ref.Digest != "":
		return ""
	case !versioned:
		return "tag " + ref.Tag + " is not a version; use track: digest"
	case len(tag.numbers) <= slices.Index(tracks, track):
		return "tag " + ref.Tag + " has no " + string(track) + " number; use track: digest, or a more precise tag"
	}
	return ""
}
