package operations

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// allCommands lists the command tree of cmd/gitswarm. A test there keeps the reference equal to it.
var allCommands = sync.OnceValue(func() (names []string) {
	reference, err := os.ReadFile("../../docs/reference/cli.md")
	must(err)
	for _, match := range regexp.MustCompile(`(?m)^#+ gitswarm (.+)$`).FindAllSubmatch(reference, -1) {
		names = append(names, string(match[1]))
	}
	return names
})

func list(text string) []string { return regexp.MustCompile(`,\s+`).Split(text, -1) }

// readOnly are the commands that change nothing, and those that only group others.
var readOnly = list(`backup, stack, stack ls,
	backup key, backup target, backup target key, backup target ls, cert ls, cert root, cluster inspect, context, context ls, doctor,
	var, var get, var ls, events, stack history, image ls, image outdated, inspect, kv, kv export, kv get, kv ls, kv session ls, logs,
	network, network check, network inspect, network ls, node, node inspect, node ls, node ps, notify ls, plan, policy ls, policy test,
	port-forward, preview, preview inspect, preview ls, ps, registry, registry ls, route check, route ls, secret, secret ls, secret public-key,
	secret recipient, source, source inspect, source ls, stats, status, user ls, ui, validate, version, backup ls,
	backup download, volume inspect, volume ls`)

// excluded gives the reason why each other command is not generated.
var excluded = map[string]string{
	"init, join, daemon, secret encrypt":                "the test runs it to set up the cluster and its files",
	"context add, context rm, context use, secret edit": "it changes only files on the user's machine",
	"cluster restore": "the steps rehearse and restore run it",
	"promote":         "it only commits new images, as release does",
	"exec, cp":        "it changes only files in a container, which the test writes directly",
	"daemon clear, cluster upgrade, cluster unlock, cluster unlock-key":                    "it clears, replaces or unlocks a whole manager: see test/e2e and test/upgrade",
	"node promote, node demote":                                                            "the test's clusters keep their managers: see test/sim and test/chaos",
	"node add, node reboot, node replace, import compose, import move, import swarm":       "it needs an SSH server or a Docker engine",
	"cert retry, cert rm, cert set":                                                        "it changes only certificates, and the test's domains use plain HTTP",
	"notify add, notify rm, notify test, source webhook":                                   "it changes only how other systems are called or call in",
	"registry login, registry logout, registry set":                                        "the test's registry needs no credentials or settings",
	"image push, image rm, image signing-key":                                              "the test's images come from a registry or a build, and none is pushed or signed",
	"kv import, kv session rm":                                                             "it changes only keys, as kv set does, and no container of the test holds a session",
	"node join-token manager, node join-token worker, user trust domain, user trust email": "it changes only who may connect",
	"user trust forgejo, user trust github, user trust gitlab":                             "it changes only who may connect",
	"user trust group": "it changes only who may connect",
}

func TestEveryCommandIsGeneratedOrExcluded(t *testing.T) {
	classified := slices.Clone(readOnly)
	for names := range excluded {
		classified = append(classified, list(names)...)
	}
	var generated []string
	for _, op := range slices.Concat(operations, offsiteOperations, previewOperations, seedOperations, copyOperations, bucketOperations) {
		for _, args := range op.commands() {
			name, _ := splitCommand(args)
			if name != "backup download" { // it changes nothing, and provides the file for a restore
				generated = append(generated, name)
			}
		}
	}
	for _, name := range allCommands() {
		if slices.Contains(generated, name) == slices.Contains(classified, name) {
			t.Errorf("gitswarm %s must be in exactly one of operations, excluded and readOnly", name)
		}
	}
	for _, name := range slices.Concat(classified, generated, sortedKeys(effects), sortedKeys(followUps)) {
		if !slices.Contains(allCommands(), name) {
			t.Errorf("gitswarm %s is not a command", strings.TrimSpace(name))
		}
	}
}
