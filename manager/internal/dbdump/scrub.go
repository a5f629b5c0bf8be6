package dbdump

import (
	"crypto/rand"
	_ "embed"
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

//go:embed scrub.sh
var scrub string

// Scrub returns a command that removes from a masked server what no mask is written for: the passwords of its other
// accounts and of foreign servers, and the rows of the databases that the mask did not use. Run it with Env and ScrubEnv.
func Scrub(kind swarm.DatabaseType) []string {
	return []string{"sh", "-c", script(kind) + scrub + `"$@"`, string(kind), "scrub"}
}

// otherDatabase matches, for each type, the ways in which a script turns to another database.
var otherDatabase = map[swarm.DatabaseType]string{
	"postgres": `(?m)^[ \t]*\\c(?:onnect)?[ \t]+"?([\w$.-]+)`,
	"mysql":    "(?i)\\buse\\s+`?([\\w$-]+)|([\\w$-]+)`?\\.`?\\w",
	"mongodb":  `getSiblingDB\(\s*["']([\w-]+)`,
	"redis":    `(?im)^[ \t]*select[ \t]+(\d+)`,
}

// ScrubEnv returns the variables that tell Scrub which databases a mask uses besides the service's own.
func ScrubEnv(kind swarm.DatabaseType, mask *swarm.MaskPolicy) []string {
	if kind == "mariadb" {
		kind = "mysql"
	}
	var names []string
	for _, match := range regexp.MustCompile(otherDatabase[kind]).FindAllStringSubmatch(mask.Input, -1) {
		names = append(names, strings.Join(match[1:], ""))
	}
	slices.Sort(names)
	return []string{"GITSWARM_SEEN=" + strings.Join(slices.Compact(names), "\n"), "GITSWARM_RANDOM=" + rand.Text()}
}
