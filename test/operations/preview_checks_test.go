package operations

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/reviews"
	"github.com/gitswarm/gitswarm/swarm"
)

const noSource exemption = "the source was missing, or could not read the commit"

// previewName matches the names that the test gives to previews, also at the start of a stack or domain.
var previewName = regexp.MustCompile(`^(pr|ci)-\d+`)

func (c container) preview() string { return c.env["PREVIEW"] }

// listedPreview is a row of `preview ls -o json`.
type listedPreview struct {
	Name, Source, State, Revision, Serving, Why, Password string
	Stacks, URLs                                          []string
	Data                                                  []struct{ Volume, State string }
}

func (p listedPreview) commit() string { return swarm.Revision(p.Revision).Commit() }
func (p listedPreview) isUp() bool     { return p.State == "healthy" || p.State == "idle" }

// ownStacks returns the stacks as the commit names them.
func (p listedPreview) ownStacks() (names []string) {
	for _, name := range p.Stacks {
		names = append(names, strings.TrimPrefix(name, p.Name+"-"))
	}
	return slices.Sorted(slices.Values(names))
}

// previewView is the state of all previews at one time.
type previewView struct {
	listed    []listedPreview
	running   []container
	temporary []container // of rehearsals, and on staged copies
	err       error
}

func (w *world) lookAtPreviews() (v previewView) {
	v.err = w.get("/v1/previews", &v.listed)
	v.listed = slices.DeleteFunc(v.listed, func(p listedPreview) bool { return strings.HasSuffix(p.Name, rehearsalSuffix) })
	for _, c := range w.cluster.containers() {
		if c.isRehearsal() || c.isStaged() {
			v.temporary = append(v.temporary, c)
		} else if c.preview() != "" && !c.oneOff {
			v.running = append(v.running, c)
		}
	}
	return v
}

// named returns a preview, or the zero value.
func (v previewView) named(name string) (p listedPreview) {
	if at := slices.IndexFunc(v.listed, func(p listedPreview) bool { return p.Name == name }); at >= 0 {
		return v.listed[at]
	}
	return p
}

func (v previewView) String() (text string) {
	for _, p := range v.listed {
		text += fmt.Sprintf("    preview %s is %s at %.7s, serves %.7s, has %v %s\n", p.Name, p.State, p.commit(),
			swarm.Revision(p.Serving).Commit(), p.ownStacks(), p.Why)
	}
	return text + observation{running: v.running}.summary()
}

// verdict is one occasion for a check.
type verdict struct {
	check, problem string
	exemption      exemption
}

type verdicts []verdict

func (v *verdicts) add(check, problem string, exemptions ...exemption) {
	*v = append(*v, verdict{check, problem, cmp.Or(exemptions...)})
}

func (v verdict) fails() bool { return v.problem != "" && v.exemption == "" }

// awaitPreviews waits until the previews, comments and statuses pass all checks at the same time.
func (w *world) awaitPreviews() (view previewView, all verdicts) {
	for began := time.Now(); ; time.Sleep(max(w.pace.poll, time.Since(began)/4)) {
		view = w.lookAtPreviews()
		all = w.judgePreviews(view)
		if !slices.ContainsFunc(all, verdict.fails) || min(time.Since(began), time.Since(w.previews.retry)) > 4*w.pace.busy {
			return view, all
		}
	}
}

// checkPreviews runs after every step, also after those that change production.
func (w *world) checkPreviews() {
	if w.previews == nil {
		return
	}
	w.checkProduction()
	began := time.Now()
	view, all := w.awaitPreviews()
	if text := view.String() + w.describePulls(); text != w.previews.logged {
		w.log.WriteString(text)
		w.previews.logged = text
	}
	for _, v := range all {
		if w.applies(v.check, v.exemption) && v.problem != "" {
			w.fail(v.check, "%s", v.problem)
		}
	}
	for name, p := range w.previews.expected {
		*p = p.with(view.named(name).ownStacks())
	}
	w.checkSeeds(view)
	w.checkSuccesses()
	w.checkGenerated(view)
	w.checkLogins(view)
	w.checkIsolation(view)
	w.checkPreviewData(view)
	for name, p := range w.previews.expected {
		p.recreated, p.pushed, p.quietSince = false, false, time.Time{}
		p.asleep = view.named(name).State == "idle"
	}
	if time.Since(began) >= w.pace.poll {
		w.observe()
	}
	w.previews.productionHurried, w.previews.couldSeparate = false, w.maySeparate()
	w.previews.productionExit = w.quietly("status").exit
}

func (w *world) judgePreviews(view previewView) (all verdicts) {
	if view.err != nil {
		return verdicts{{check: "preview state", problem: view.err.Error()}}
	}
	w.noteSourcesAndExpiry()
	w.noteOffers()
	w.noteStarts()
	stuck := w.skipUnlessPlaceable()
	w.judgeSeeds(&all, view, stuck)
	for _, name := range sortedKeys(w.previews.expected) {
		w.judgeRequest(&all, w.previews.expected[name].with(view.named(name).ownStacks()), name, view.named(name), stuck)
	}
	for _, p := range view.listed {
		w.judgeServing(&all, p, view.running, stuck)
	}
	for _, number := range sortedKeys(w.previews.pulls) {
		p := w.previews.pulls[number]
		w.judgeComment(&all, p, view.named(p.name()))
		w.judgeRehearsal(&all, p, view.named(p.name()), view.running, stuck)
		w.judgeStatus(&all, p, view.named(p.name()), view.running, stuck)
	}
	if len(w.previews.expected) > 0 {
		all.add("preview leftovers", w.leftovers(view, stuck))
	}
	return all
}

func (w *world) noteSourcesAndExpiry() {
	var sources string
	for _, source := range w.status.Sources { // one whose environment changes keeps its previews and comments
		sources += fmt.Sprintln(source.ID, source.Created.UnixNano())
		w.previews.sourceAdded = source.Created
	}
	if w.previews.sources != sources {
		w.previews.sources = sources
		w.expectNewSource()
	}
	for _, p := range w.previews.expected {
		// One that is about to expire is awaited, so that no later step races with its removal.
		if !p.expires.IsZero() && time.Until(p.expires) < w.pace.busy {
			*p = preview{unsure: p.unsure}
			w.counts["previews that expired"]++
		}
	}
	for _, p := range w.previews.pulls { // the reason for a refusal may have gone with the preview
		if want := w.expectedPreview(p.name()); p.refused && len(want.stacks) == 0 {
			if w.expectAutomatic(p, want); !p.refused {
				w.previews.retry = time.Now().Add(reviews.TryAgain)
			}
		}
	}
}

// judgeRequest compares `preview ls` with what the user has asked for.
func (w *world) judgeRequest(all *verdicts, want preview, name string, got listedPreview, stuck exemption) {
	unsure := skipIf(want.unsure, noSource)
	all.add("preview stacks", unless(slices.Equal(got.ownStacks(), want.stacks),
		"%s has the stacks %v instead of %v", name, got.ownStacks(), want.stacks), unsure)
	if len(want.stacks) == 0 {
		return
	}
	outlook := w.outlookOf(want)
	if got.State == "failed" && w.mayLackData(name, want) {
		outlook = max(outlook, mayFail)
	}
	ended := got.isUp() && outlook != mustFail || got.State == "failed" && outlook != mustRun
	all.add("preview state", cmp.Or(
		unless(got.Source == w.production(), "%s still belongs to the source %s", name, got.Source),
		unless(got.commit() == want.commit, "%s is at %.7s instead of %.7s", name, got.commit(), want.commit),
		unless(ended || stuck != "", "%s is %s at %.7s: %s", name, got.State, want.commit, got.Why)), unsure)
	if !want.quietSince.IsZero() {
		awake := unless(got.State == "idle", "%s is %s, and had no request for %s", name, got.State, time.Since(want.quietSince))
		all.add("preview sleep", awake, unsure, stuck, skipIf(!got.isUp(), "the preview has failed"),
			skipIf(len(w.domainsOf(got)) == 0, "the preview has no domain"))
	}
}

// servedBy returns what a preview runs according to `preview ls`, with the images that the user has given it.
func (w *world) servedBy(p listedPreview) preview {
	served := preview{commit: swarm.Revision(p.Serving).Commit(), stacks: p.ownStacks()}
	want := w.expectedPreview(p.Name)
	served.images, served.anyImage = want.images, want.unsure || want.manual && (want.commit != served.commit || !p.isUp())
	return served
}

// domainsOf returns the service that has each domain in the commit that a preview serves.
func (w *world) domainsOf(p listedPreview) map[string]string {
	all, served := map[string]string{}, w.servedBy(p)
	for domain, service := range w.treeOf(served.commit).domains() {
		if slices.Contains(served.stacks, stackOf(service)) {
			all[p.Name+"."+domain] = p.Name + "-" + service
		}
	}
	return all
}

// judgeServing compares the containers and the URLs of a preview with the commit that `preview ls` names.
func (w *world) judgeServing(all *verdicts, p listedPreview, running []container, stuck exemption) {
	served, domains := w.servedBy(p), w.domainsOf(p)
	if p.isUp() && served.commit != p.commit() {
		all.add("preview commit", fmt.Sprintf("%s is %s at %.7s, but serves %q", p.Name, p.State, p.commit(), p.Serving))
	}
	// A stack that is new in a failed commit, or that it has renamed, has no place in the earlier one.
	if !containsAll(sortedKeys(w.treeOf(served.commit).stacks), served.stacks) || !p.isUp() && p.State != "failed" {
		all.add("preview commit", "", "the preview serves no commit")
		return
	}
	own := slices.DeleteFunc(slices.Clone(running), func(c container) bool { return c.preview() != p.Name })
	differs := fmt.Sprintf("is not as in %.7s, which %s serves", served.commit, p.Name)
	problem := each(own, differs, func(c container) bool { return w.isOf(served, c) })
	switch {
	case p.State == "idle":
		all.add("preview commit", problem)
		all.add("preview sleep", each(own, "runs although its preview is idle", func(container) bool { return false }))
		return
	case p.State == "failed" && len(own) == 0 && len(domains) > 0: // it sleeps
		all.add("preview commit", "", "the preview has failed and sleeps")
		return
	}
	all.add("preview commit", cmp.Or(problem, w.missingFrom(p.Name, served, own)), stuck)
	for _, domain := range sortedKeys(domains) {
		if !w.expectedPreview(p.Name).quietSince.IsZero() {
			break
		}
		got, err := w.answerWith(domain, w.passwordOf(p.Name))
		all.add("preview url", cmp.Or(
			unless(got == domains[domain], "%s belongs to %s, but the response is %q (%v)", domain, domains[domain], got, err),
			unless(slices.Contains(p.URLs, "http://"+domain), "%s lists the URLs %v without %s", p.Name, p.URLs, domain)), stuck)
	}
}

// isOf reports whether a container is one that a preview's commit defines.
func (w *world) isOf(p preview, c container) bool {
	name := strings.TrimPrefix(c.service(), c.preview()+"-")
	s := w.servicesOf(p)[name]
	version := p.versionOf(name, s)
	return s != nil && c.env["LEVEL"] == s["level"] && (c.env["VERSION"] == version || version == "moving" || p.anyImage) &&
		(!s.has("stamped") || c.env["COMMIT"] == p.commit)
}

// missingFrom describes a service of a preview that has no container of its commit.
func (w *world) missingFrom(name string, p preview, running []container) string {
	for _, service := range sortedKeys(w.servicesOf(p)) {
		runs := func(c container) bool { return c.service() == name+"-"+service && !c.oneOff && w.isOf(p, c) }
		if !slices.ContainsFunc(running, runs) {
			return fmt.Sprintf("%s does not run %s of %.7s", name, service, p.commit)
		}
	}
	return ""
}

// leftovers names something that belongs to no stack of a listed preview. A rehearsal must end, unless it is stuck.
func (w *world) leftovers(view previewView, stuck exemption) string {
	var stacks []string
	for _, p := range view.listed {
		stacks = append(stacks, p.Stacks...)
	}
	owners := map[string]string{}
	for _, c := range view.running {
		owners["container "+c.id] = c.stack()
		for name, former := range w.expectedPreview(c.preview()).former { // a failed rollout may not have replaced it
			now, renamed := c.preview()+"-"+name, slices.Contains(former, strings.TrimPrefix(c.stack(), c.preview()+"-"))
			if renamed && slices.Contains(stacks, now) && !view.named(c.preview()).isUp() {
				owners["container "+c.id] = now
			}
		}
	}
	for _, kind := range []string{"volumes", "networks", "routes", "variables", "keyspaces"} {
		var list []struct{ ID, Stack, Service, Name string }
		if err := w.get("/v1/"+kind, &list); err != nil {
			return err.Error()
		}
		for _, item := range list {
			owners[fmt.Sprint(kind, " ", item)] = stackOf(cmp.Or(item.ID, item.Stack, item.Service))
		}
	}
	var status struct{ Previews []struct{ Name string } }
	w.get("/v1/status", &status)
	for _, st := range status.Previews {
		owners["stack "+st.Name] = st.Name
	}
	for _, thing := range sortedKeys(owners) {
		waits := stuck != "" && strings.Contains(owners[thing], rehearsalSuffix)
		if previewName.MatchString(owners[thing]) && !slices.Contains(stacks, owners[thing]) && !waits {
			return fmt.Sprintf("no preview has the stack %s, but this is left: %s", owners[thing], thing)
		}
	}
	for _, name := range sortedKeys(w.previews.passwords) {
		if view.named(name).Name == "" {
			return w.tracesOf(name)
		}
	}
	return ""
}

// tracesOf names what the nodes still have of a preview that is not listed.
func (w *world) tracesOf(name string) string {
	for _, node := range w.nodes {
		_, err := w.cluster.request(node, name+".www"+domainSuffix, w.previews.passwords[name])
		if err == nil || !strings.HasPrefix(err.Error(), "404") {
			return fmt.Sprintf("%s was removed, but %s has a route for it: %v", name, node, err)
		}
		if dirs, _ := filepath.Glob(filepath.Join(w.cluster.dataDir(node), "volumes", name+"-*", "*")); len(dirs) > 0 {
			return fmt.Sprintf("%s was removed, but %s has %v", name, node, dirs)
		}
	}
	return unless(w.passwordOf(name) == "", "%s is not listed, but still has a password", name)
}

func (w *world) passwordOf(name string) string {
	var p listedPreview
	w.get("/v1/previews/"+name, &p) // fails if it has just expired
	return p.Password
}

// checkLogins verifies that each preview has its own password for as long as it exists, and that the forge has none.
func (w *world) checkLogins(view previewView) {
	known := w.previews.passwords
	for _, name := range sortedKeys(known) {
		if view.named(name).Name == "" {
			w.previews.retired = append(w.previews.retired, known[name])
			delete(known, name)
		}
	}
	for _, p := range view.listed {
		if w.previews.owners[p.Name] != p.Source {
			delete(known, p.Name)
		}
		w.previews.owners[p.Name] = p.Source
		password := w.passwordOf(p.Name)
		replaceable := skipIf(w.expectedPreview(p.Name).recreated, "the preview may have been removed in between")
		if was := known[p.Name]; was != "" && w.applies("preview login", replaceable) && password != was {
			w.fail("preview login", "the password of %s has changed", p.Name)
		}
		delete(known, p.Name)
		if w.applies("preview login") && (password == "" || slices.Contains(w.previews.allPasswords(), password)) {
			w.fail("preview login", "%s has no password of its own: %q", p.Name, password)
		}
		known[p.Name] = password
	}
	for _, text := range w.forge.takePublished() {
		w.checkSecrecy([]string{"on the forge"}, text)
		w.checkQuotes(text)
		if w.applies("preview login") && w.previews.showsSecret(text) {
			w.fail("preview login", "the forge shows a password or a generated value: %s", text)
		}
	}
}
