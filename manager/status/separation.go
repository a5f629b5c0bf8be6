package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/swarm"
)

var (
	codeSharingUndecided = define(Definition{
		Code: "sharing-undecided", Kind: "WARN", Severity: Warning,
		Meaning: "An environment has been using a network, volume, secret, host directory or key of another, and no admin has confirmed that.",
		Remedy:  "[Share or separate it](environments.md#share-something-between-environments). Nothing changes until then.",
	})
	codeNetworkPlaintext = define(Definition{
		Code: "network-plaintext", Kind: "WARN", Severity: Info,
		Meaning: "Containers' traffic crosses the network between nodes unencrypted, although no setting asks for that.",
		Remedy:  "Run the suggested command, which pauses their traffic briefly, or set `x-gitswarm: {encrypt: false}` on the networks.",
	})
)

// sharingProblems asks about each grant that the cluster has added for what environments were already sharing.
func (s Snapshot) sharingProblems() (found []Problem) {
	for _, stored := range s.Grants {
		if !stored.Undecided || s.Restricted {
			continue
		}
		g := stored.Grant
		noun := strings.TrimPrefix(g.Rule, "shared-")
		what, own := noun+" "+g.Value, "gives it its own, and replaces the containers that use it"
		switch g.Rule {
		case swarm.ShareVolume, swarm.SharePath:
			own = "gives it its own, which starts empty"
		case swarm.ShareSecret, swarm.ShareConfig:
			own = "then set its own with `gitswarm secret set --env " + string(g.Stack) + "`"
		case swarm.ShareKey:
			what, own = "the key for encrypted files", "first encrypt its own files with `--env "+string(g.Stack)+"`"
		}
		found = append(found, Problem{
			Code: codeSharingUndecided, Subject: string(g.Stack), Since: stored.Created,
			Text: fmt.Sprintf("shares %s with another environment", what),
			Advice: &Advice{Options: []Option{
				newOption("share", "keep sharing it", commandOnly(g.Command())),
				newOption("separate", "separate: "+own, commandOnly(g.RevokeCommand())),
			}},
		})
	}
	return found
}

// plaintextProblems offers to encrypt the networks that are older than that default.
func (s Snapshot) plaintextProblems() []Problem {
	if s.cluster.Settings.Plaintext || s.Restricted || len(s.Nodes) < 2 {
		return nil
	}
	if slices.ContainsFunc(s.Nodes, func(n swarm.Node) bool { return n.Description.Level < swarm.DefaultsLevel }) {
		return nil
	}
	var plain, six []string
	for _, network := range s.Networks {
		if network.Encryptable() {
			plain = append(plain, network.ID.Flat())
		} else if network.IPv6.Enabled && !network.Plaintext {
			six = append(six, network.ID.Flat())
		}
	}
	const most = 3
	var found []Problem
	if len(plain) > 0 {
		text := "traffic between nodes is not encrypted on " + prose.List(plain, most) + "; encrypting it restarts no container"
		if at := slices.IndexFunc(NetworkPaths(s.Nodes), func(p NetworkPath) bool { return p.Encrypted && p.State == swarm.PathBlocked }); at >= 0 {
			text += fmt.Sprintf(", but first open %d/udp between the nodes", NetworkPaths(s.Nodes)[at].Port)
		}
		found = append(found, Problem{Code: codeNetworkPlaintext, Subject: "cluster", Text: text, Action: commandOnly("gitswarm cluster set --encrypt-traffic")})
	}
	if len(six) > 0 {
		found = append(found, Problem{Code: codeNetworkPlaintext, Subject: "cluster", Text: "traffic between nodes cannot be encrypted on " +
			prose.List(six, most) + " because of IPv6; remove enable_ipv6, or accept that with encrypt: false"})
	}
	return found
}
