package envfile

import "regexp"

var standIn = regexp.MustCompile(`<([^<>]+)>`)

// StandIn returns the text that takes the place of a variable whose value is not known. It cannot be
// part of an image reference.
func StandIn(name string) string { return "<" + name + ">" }

// StandIns returns the names of the variables whose stand-ins occur in an image reference.
func StandIns(image string) (names []string) {
	for _, match := range standIn.FindAllStringSubmatch(image, -1) {
		names = append(names, match[1])
	}
	return names
}
