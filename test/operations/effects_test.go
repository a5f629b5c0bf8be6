package operations

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
)

// followUps update the model as soon as a command returns, whatever its exit code.
var followUps = map[string]func(*world, *command){
	"policy grant": (*world).noteGrant, "policy revoke": (*world).noteGrant,
	"var set": storeVariables, "var import": storeVariables, "var rm": storeVariables, "var revert": storeVariables,
	"rollback": storeVariables, "down": storeVariables,
	"secret rm":  func(w *world, c *command) { w.noSecret = w.noSecret || c.exit == 0 },
	"secret set": func(w *world, c *command) { w.noSecret = w.noSecret && c.exit != 0 },
	"release": func(w *world, c *command) {
		if _, known := w.commits[w.repo.head()]; !known && w.repo.head() != "" {
			w.tree = w.git.clone()
			w.tree.edit("set", c.target(), []string{"tag=" + releasedTag(c)})
			w.pushed()
			w.fetch()
		}
	},
	"backup target add": (*world).noteTarget, "backup target set": (*world).noteTarget, "backup target rm": (*world).noteTarget,
	"volume backup": (*world).noteStackState, "volume open": (*world).checkOpened,
	"backup rm": func(w *world, c *command) {
		if c.exit == 0 {
			w.data.removed[w.data.onDisk(c.target())+" "+backupTime.FindString(c.operand(1))] = true
		}
		if w.sites != nil {
			w.sites.deleted = append(w.sites.deleted, backupTime.FindString(c.operand(1)))
		}
	},
	"node label": func(w *world, c *command) {
		if zone, sets := assignments(c)["zone"]; sets && c.exit == 0 {
			w.zones[c.target()] = zone
		}
	},
	"cluster backup": (*world).noteStateBackup,
	"leave":          func(w *world, c *command) { w.retire(c, c.node) },
	"node rm":        func(w *world, c *command) { w.retire(c, without(c.operands, "--force")[0]) },
}

// storeVariables records that a stack's variables may have changed.
func storeVariables(w *world, c *command) {
	stack := c.stack()
	if c.has("--generate") && w.previews != nil {
		w.previews.regenerated = true
	}
	if c.is("down") {
		stack = filepath.Base(c.dir)
	}
	if !c.is("rollback") || len(w.variables[stack]) > 0 {
		maps.Copy(w.variablesOf(stack), assignments(c))
		w.variables[stack]["changed in step"] = strconv.Itoa(len(w.script))
	}
	if _, sets := assignments(c)["PASSWORD"]; sets || !c.is("var set") {
		delete(w.passwords, stack)
	}
}

func assignments(c *command) map[string]string {
	all := parseEnv(append([]string{c.stdin}, c.operands...))
	maps.DeleteFunc(all, func(_, value string) bool { return value == "" })
	return all
}

func releasedTag(c *command) string { return c.operand(0)[strings.LastIndex(c.operand(0), ":")+1:] }

// retire switches a machine off once it has been removed from the cluster.
func (w *world) retire(c *command, node string) {
	if c.exit == 0 {
		w.down = without(w.down, node)
	}
	if c.exit != 0 || !slices.Contains(w.nodes[1:], node) {
		return
	}
	w.nodes = slices.DeleteFunc(w.nodes, func(name string) bool { return name == node })
	w.cluster.powerOff(node)
	for began := time.Now(); c.is("leave") && w.quietly("node", "rm", node).exit != 0; time.Sleep(time.Second) { // as leave suggests
		if time.Since(began) > w.pace.busy {
			w.fail("suggestion", "%s has left, and cannot be removed: %s", node, w.quietly("node", "rm", node).text())
			break
		}
	}
}

// effects say what is missing although a command exited with 0.
var effects = map[string]func(*world, *command) string{
	"restart": func(w *world, c *command) string {
		if !c.has("--pull") && !c.has("--no-cache") {
			return each(w.of(c.target()), "was not replaced", func(k container) bool { return !slices.Contains(w.before.ids(c.target()), k.id) })
		}
		return each(w.of(c.target()), "does not run the tag's new image", func(k container) bool {
			follows := func(s api.Service) bool { return s.ID == k.service() && strings.HasSuffix(s.Image, ":moving") }
			return !c.has("--pull") || !c.has("--wait") || !slices.ContainsFunc(w.stack(k.stack()).Services, follows) || k.env["VERSION"] == w.moving
		})
	},
	"scale": func(w *world, c *command) string {
		got := w.count(c.target())
		return unless(c.operand(0) == fmt.Sprint(c.target(), "=", got), "%d containers run", got)
	},
	"stop": func(w *world, c *command) string {
		if w.before.stack(c.stack()).Stopped == nil {
			w.stoppedHealthy[c.stack()] = w.before.atRest(c.stack())
		}
		return unless(len(w.of(c.stack())) == 0, "containers still run")
	},
	"start": startsContainers,
	"stack suspend": func(w *world, c *command) string {
		return unless(w.stack(c.stack()).Suspended != "", "it is not suspended")
	},
	"stack resume": func(w *world, c *command) string {
		st := w.stack(c.stack())
		return unless(st.Name == "" || st.Suspended == "" && (w.local || w.hasSource(st.Name) || strings.Contains(c.text(), "source add")), "no source deploys it")
	},
	"rollback": func(w *world, c *command) string {
		before, now := w.before.stack(c.stack()), w.stack(c.stack())
		rolled := !w.isUnchanged(c.stack()) || before.Rollout.Phase != now.Rollout.Phase
		// Two versions of one commit, such as those before and after a pull, have the same revision.
		withdrewImages := before.Sync == "rolled-back" && problemKind(before) == "" && problemKind(now) == "quarantine"
		frozen := before.Stopped != nil || before.Suspended != ""
		return unless(rolled || before.Accepted != now.Accepted || withdrewImages || frozen, "nothing happened")
	},
	"retry": awaitedSync, "stack expedite": awaitedSync,
	"canary promote": func(w *world, c *command) string {
		return unless(!w.inCanary(c.stack()) || !slices.Equal(w.ids(c.stack()), w.before.ids(c.stack())), "the canary is still running")
	},
	"approve": func(w *world, c *command) string {
		asks := func(p api.Problem) bool {
			return p.Command == "gitswarm approve "+c.target() && slices.Contains(w.before.status.Problems, p)
		}
		return unless(!slices.ContainsFunc(w.status.Problems, asks), "status asks for the same approval")
	},
	"stack apply": func(w *world, c *command) (problem string) {
		for name := range w.tree.stacks {
			if w.atRest(name) && c.has("--wait") {
				problem += w.difference(w.tree, name)
			}
		}
		return problem
	},
	"up": func(w *world, c *command) string {
		stack := filepath.Base(c.dir)
		if password, stored := w.variables[stack]["PASSWORD"]; stored && w.variables[stack]["pending"] != "" && !strings.Contains(c.text(), "PASSWORD") {
			w.passwords[stack] = password
		}
		if service := c.namedService(); service != "" {
			scaled := func(s api.Service) bool { return s.ID == stack+"/"+service && s.Scaled }
			return unless(len(w.of(stack+"/"+service)) > 0 || slices.ContainsFunc(w.stack(stack).Services, scaled), "%s does not run", service)
		}
		return w.difference(w.tree, stack)
	},
	"down": func(w *world, c *command) string {
		stack := filepath.Base(c.dir)
		if service := c.namedService(); service != "" {
			return unless(len(w.of(stack+"/"+service)) == 0, "containers still run")
		}
		if at := slices.Index(c.operands, "-p"); at >= 0 {
			stack = c.operand(at + 1)
		}
		delete(w.variables, stack)
		maps.DeleteFunc(w.data.ledgers, func(_ string, l *ledger) bool { return stackOf(l.service) == stack })
		for _, volume := range sortedKeys(w.data.contents) { // the cluster may be gone, so the next `up` shows whether the others were kept
			if (c.has("--volumes") || c.has("-v")) && !c.has("-f") && stackOf(cmp.Or(w.data.shown[volume], volume)) == stack {
				w.data.destroy(volume)
			}
		}
		return unless(c.has("-f") || len(w.of(stack)) == 0, "containers still run")
	},
	"release": func(w *world, c *command) string {
		return each(w.of(c.target()), "runs another version", func(k container) bool { return k.env["VERSION"] == releasedTag(c) })
	},
	"var set": deliversValues, "var import": deliversValues,
	"var rm": func(w *world, c *command) string {
		delete(w.variables[c.stack()], c.operand(1))
		return each(w.of(c.stack()), "still has the variable", func(k container) bool {
			return !c.has("PASSWORD") || k.env["PASSWORD"] == "none" || !w.isResponsive(c.stack())
		})
	},
	"volume prune": deletesUnusedVolumes, "volume rm": deletesUnusedVolumes,
	"volume move": func(w *world, c *command) string {
		w.checkStillRunning()
		from := c.flag("--from")
		return each(w.running, "is on another node", func(k container) bool {
			moves := k.replica() == c.target() || k.volume == w.data.onDisk(c.target()) && (!k.isMember() || k.node == from)
			return !moves || k.node == c.operand(1)
		})
	},
	"volume backup": func(w *world, c *command) string {
		w.checkStillRunning()
		listed := w.coversStack(c) || backupID.MatchString(w.quietly("backup", "ls", c.target()).stdout)
		return unless(listed, "no backup is listed") + madeCopy(backup)(w, c)
	},
	"volume sync": func(w *world, c *command) string { return keepsServices(w, c) + madeCopy(standby)(w, c) },
	"volume open": func(w *world, c *command) string {
		return each(w.before.running, "was replaced", func(k container) bool {
			undisturbed := w.before.atRest(k.stack()) && k.volume == w.data.onDisk(c.target()) && w.skipInOverlap() == ""
			return !undisturbed || slices.Contains(w.ids(k.service()), k.id)
		})
	},
	"volume restore":  keepsServices,
	"volume failover": keepsServices, "volume undo": keepsServices, "volume adopt": keepsServices, "stack rebalance": keepsServices,
	"leave": keepsServices, "node rm": keepsServices, "cluster rotate-ca": keepsServices, "cluster set": keepsServices,
	"cluster rotate-keys": keepsServices, "secret rotate-key": keepsServices, "image prune": keepsServices,
	"node drain": emptiesNodes,
	"node pause": func(w *world, c *command) string { return lists(w, "pause", true, "node", "inspect", c.target()) },
	"node activate": func(w *world, c *command) string {
		return lists(w, "active", true, "node", "inspect", c.target())
	},
	"node label":     func(w *world, c *command) string { return lists(w, "zone", true, "node", "inspect", c.target()) },
	"volume create":  func(w *world, c *command) string { return lists(w, c.target(), true, "volume", "ls") },
	"network create": func(w *world, c *command) string { return lists(w, c.target(), true, "network", "ls") },
	"network rm":     func(w *world, c *command) string { return lists(w, c.target(), false, "network", "ls") },
	"user add":       func(w *world, c *command) string { return lists(w, c.target(), true, "user", "ls") },
	"user rm":        func(w *world, c *command) string { return lists(w, c.target(), false, "user", "ls") },
	"kv set": func(w *world, c *command) string {
		return lists(w, c.operand(2), true, "kv", "get", c.stack(), c.operand(1))
	},
	"kv rm": func(w *world, c *command) string { return lists(w, c.operand(1), false, "kv", "ls", c.stack()) },
	"source add": func(w *world, _ *command) string {
		return unless(len(w.status.Sources) > 0, "there is no source")
	},
	"source rm": func(w *world, c *command) string {
		if c.has("--purge") {
			maps.DeleteFunc(w.data.ledgers, func(_ string, l *ledger) bool { // a purge names stacks and volumes, and leaves host directories and external volumes alone
				return strings.Index(l.volume, "/") <= 0 && w.stack(stackOf(l.service)).Name == ""
			})
			maps.DeleteFunc(w.passwords, func(stack, _ string) bool { return w.stack(stack).Name == "" })
			return unless(len(w.status.Stacks) < len(w.before.status.Stacks) || len(w.status.Sources) < len(w.before.status.Sources), "nothing was removed")
		}
		return unless(len(w.status.Sources) < len(w.before.status.Sources), "the source is still there")
	},
}

func unless(ok bool, format string, args ...any) string {
	if ok {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

// each describes the first container that is not as it should be.
func each(containers []container, otherwise string, ok func(container) bool) string {
	for _, c := range containers {
		if !ok(c) {
			return c.service() + " " + otherwise
		}
	}
	return ""
}

func lists(w *world, text string, want bool, args ...string) string {
	output := w.quietly(args...).stdout
	return unless(strings.Contains(output, text) == want, "gitswarm %s shows:\n%s", strings.Join(args, " "), output)
}

func awaitedSync(w *world, c *command) string {
	st := w.stack(c.stack())
	return unless(!c.has("--wait") || st.Name == "" || st.Sync != "rolled-back" && st.Sync != "failed", "the stack is %s", st.Sync)
}

func keepsServices(w *world, c *command) string {
	if c.has("--force") {
		w.applies("availability", "the command was forced")
	} else {
		w.checkStillRunning()
	}
	return ""
}

// deletesUnusedVolumes verifies that a command deleted no volume that had to stay.
func deletesUnusedVolumes(w *world, c *command) string {
	remaining := w.volumes()
	for _, volume := range c.volumes {
		if slices.Contains(remaining, volume) {
			continue
		}
		stack := stackOf(volume)
		inGit := w.before.hasSource(stack) && w.git.invalid == "" && problemKind(w.before.stack(stack)) != "load" && w.git.mounts(volume)
		mounted := slices.ContainsFunc(w.before.running, func(k container) bool { return k.volume == w.data.onDisk(volume) })
		w.applies("deletion")
		if inGit || mounted || !names(c.target()+" "+c.text(), volume) {
			w.fail("deletion", "volume %s was deleted, although it is in use or was not named", volume)
		}
		w.data.destroy(volume)
	}
	return ""
}

// isResponsive reports whether nothing that the user did keeps a change from reaching a stack's containers.
func (w *world) isResponsive(stack string) bool {
	st := w.before.stack(stack)
	ungranted := !w.grants[stack] && slices.ContainsFunc(w.before.of(stack), func(c container) bool { return c.privileged })
	lacksSecret := w.noSecret && strings.Contains(w.inputs(w.git, stack)+w.inputs(w.previous, stack), "secret:")
	harmless := !lacksSecret && w.variables[stack]["MODE"] != "crash" && w.variables[stack]["TAG"] != "bad"
	// The cluster cannot load the files of `apply` again, so those get new values with the next apply.
	applied := strings.HasPrefix(st.Running, "applied@") || slices.ContainsFunc(w.before.status.Problems, func(p api.Problem) bool {
		return p.Subject == stack && strings.HasPrefix(p.Text, "applied by ")
	})
	return w.before.atRest(stack) && !applied && (st.Sync == "synced" || st.Sync == "rolled-back") && (problemKind(st) == "" || problemKind(st) == "quarantine") &&
		w.before.hasSource(stack) && !ungranted && harmless && !w.outage && !w.inCanary(stack) && w.canPlace()
}

func (w *world) skipUnlessResponsive(stack string) exemption {
	return skipIf(!w.isResponsive(stack), "the stack is held or cannot start new containers")
}

// checkDelivery verifies that a new password or secret reaches the revision that runs, and changes nothing else.
func (w *world) checkDelivery(c *command) {
	if c.is("secret set") {
		for _, k := range w.running {
			if k.secret != "" && c.exit == 0 && w.applies("secret", w.skipUnlessResponsive(k.stack())) && k.secret != c.stdin {
				w.fail("secret", "%s still has the old secret", k.service())
			}
		}
		return
	}
	stack, values := c.stack(), assignments(c)
	password, sets := values["PASSWORD"]
	if w.local && sets && c.exit == 0 {
		w.variables[stack]["pending"] = "until up"
	}
	// Other variables, even those of an earlier change that failed, may legitimately change more.
	others := slices.ContainsFunc(sortedKeys(w.variables[stack]), func(name string) bool { return name == "TAG" || strings.HasPrefix(name, "LOCATION") })
	// Builds belong to a source, so one that was added again has no image for an earlier commit.
	needsBuild := slices.Contains(w.script, "gitswarm source rm SOURCE") && strings.Contains(c.text(), "built only for the newest commit")
	if !sets || !w.applies("variable", w.skipUnlessResponsive(stack),
		skipIf(others, "other variables select an image or a volume"), skipIf(needsBuild, "the source was added again and lacks the build")) {
		return
	}
	w.passwords[stack] = password
	shape := func(o observation) (all []string) {
		for _, k := range o.of(stack) {
			all = append(all, fmt.Sprintf("%s version %s level %s", k.service(), k.env["VERSION"], k.env["LEVEL"]))
		}
		return slices.Sorted(slices.Values(all))
	}
	w.applies("base")
	if before, now := shape(w.before), shape(w.observation); !slices.Equal(before, now) {
		w.fail("base", "a new password changed %q to %q", before, now)
	}
}
