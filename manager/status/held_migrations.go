package status

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

var codeMigrationsHeld = define(Definition{
	Code: "migrations-held", Kind: "WARN", Severity: Warning,
	Meaning: "Data was restored without its migrations, and no change of the stack runs them.",
	Remedy:  "Push a commit that reverts or fixes them. `gitswarm retry` runs them as they are.",
})

// heldMigrationProblems reports the migrations that a restore keeps from running. Its action is not the retry,
// which may repeat the harm that the restore has undone.
func heldMigrationProblems(r swarm.StackRecord) []Problem {
	held := slices.DeleteFunc(slices.Sorted(maps.Keys(r.Restored)), func(name string) bool { return !r.Restored[name].Held() })
	if len(held) == 0 || r.Leaves() {
		return nil
	}
	text := fmt.Sprintf("the migrations of %s are on hold since a restore; push a commit that reverts or fixes them, "+
		"or run them again with `gitswarm retry %s`", FirstFew(held), r.Name)
	return []Problem{{
		Code: codeMigrationsHeld, Subject: string(r.Name), Since: r.Restored[held[0]].At, Text: text,
		Action: action(viewStack, "stack history", r.Name),
	}}
}
