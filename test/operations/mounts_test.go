package operations

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
)

// Values of a service's attribute "volume" for which its Compose file names neither a volume nor a host directory.
const (
	anonymousVolume = ":anonymous"
	imageVolume     = ":image"    // the file mounts nothing, and the image declares a VOLUME
	dataDirectory   = ":relative" // a relative directory that is not in git
	gitDirectory    = ":git"      // one that has committedFile
)

// committedFile is in each gitDirectory, and holds the service's level.
const committedFile = "default.txt"

// serverImage is the image of a database with the attribute "server". gitswarm recognizes the name as that of a
// database server with its files in /data, and has no dump command for it.
const serverImage = "neo4j"

// imageVolumeName matches the end of the name of an imageVolume.
var imageVolumeName = regexp.MustCompile(`\w\.data\b`)

// unusedPath is where a service with the attribute "unused" has an anonymous volume that it never writes.
const unusedPath = "/unused"

func (s service) declaresNoVolume() bool { return strings.HasPrefix(s["volume"], ":") }

// rowsDir is the name of a dataDirectory or gitDirectory, and of its volume.
func (s service) rowsDir() string { return s["id"] + "-rows" }

// volumeName returns the name that a service's volume has within its stack, or else its attribute.
func (s service) volumeName(service string) string {
	switch s["volume"] {
	case anonymousVolume, imageVolume:
		return service + ".data"
	case dataDirectory, gitDirectory:
		return s.rowsDir()
	}
	return s["volume"]
}

// undeclaredMounts returns the mounts of a service for which declaresNoVolume holds.
func (s service) undeclaredMounts() []string {
	switch s["volume"] {
	case anonymousVolume:
		return []string{"/data"}
	case dataDirectory, gitDirectory:
		return []string{"./" + s.rowsDir() + ":/data"}
	}
	return []string{}
}

// isServer reports whether gitswarm can recognize a service as a database server. A built image has another name.
func (s service) isServer() bool { return s.has("server") && !s.has("build") }

func (s service) imageName() string {
	if s.has("server") {
		return serverImage
	}
	return s["image"]
}

// checkMounts verifies what holds for all data, however it is mounted.
func (w *world) checkMounts() {
	for _, k := range w.running {
		if k.dir != "" && !strings.HasPrefix(k.volume, "/") && len(k.rows()) > 0 && w.applies("listed") && !w.eventuallyListed(k) {
			w.fail("listed", "%s has written to %s on %s, which `volume ls` does not show", k.service(), k.volume, k.node)
		}
		if k.env["UNUSED"] != "" && w.applies("unused volume") {
			isUnused := func(v api.Volume) bool { return strings.HasSuffix(v.ID, "."+unusedPath[1:]) }
			if slices.ContainsFunc(w.volumeList(), isUnused) {
				w.fail("unused volume", "`volume ls` shows a volume of %s that nothing has written", k.service())
			}
		}
		w.checkShared(k)
	}
}

func (w *world) eventuallyListed(k container) bool {
	return w.eventually(func() bool {
		ended := !slices.Contains(w.ids(k.service()), k.id)
		return ended || slices.ContainsFunc(w.volumeList(), func(v api.Volume) bool { return storedName(v) == k.volume })
	})
}

// awaitFirstWrites gives the nodes the moment that they need to report the last step's rows. In virtual time, the
// admission of a change would otherwise be simultaneous with them.
func (w *world) awaitFirstWrites() {
	isOld := func(row string) bool { return time.Since(w.data.writtenAt[row]) >= w.pace.poll }
	for _, k := range w.running {
		if k.dir != "" && len(k.rows()) > 0 && !slices.ContainsFunc(k.rows(), isOld) {
			time.Sleep(w.pace.poll)
			return
		}
	}
}

// waitsForFirstWrite reports whether status says that a replica waits for a volume whose only row is from the last step.
func (w *world) waitsForFirstWrite(k container) bool {
	waits := func(p api.Problem) bool { return p.Kind == "DOWN" && names(p.Text, w.data.nameOf(k.volume)) }
	return w.git.services()[k.service()].declaresNoVolume() && len(w.data.contents[k.files()]) == 1 && slices.ContainsFunc(w.status.Problems, waits)
}

// checkShared verifies that each replica that mounts a database's volume runs on that database's node.
func (w *world) checkShared(k container) {
	if k.env["SHARED"] == "" || !w.atRest(k.stack()) {
		return
	}
	split := slices.ContainsFunc(w.of(k.stack()), func(c container) bool { return c.env["SHARED"] != "" && c.group() != "" })
	for _, db := range w.of(k.stack()) {
		hasVolume := db.env["ROLE"] == "db" && w.data.nameOf(db.volume) == k.stack()+"/"+k.env["SHARED"]
		if hasVolume && w.applies("shared volume", skipIf(split, "the members of a quorum group have a copy each")) && db.node != k.node {
			w.fail("shared volume", "%s runs on %s, but the volume that it shares with %s is on %s", k.replica(), k.node, db.service(), db.node)
		}
	}
}
