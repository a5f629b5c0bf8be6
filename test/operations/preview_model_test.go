package operations

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// previews is the model of pull requests and their previews.
type previews struct {
	seeds

	pulls    map[int]*pullRequest
	commits  map[string]repository // of all pull requests, by ID
	main     []string              // the history of main, oldest first
	expected map[string]*preview   // by name
	retry    time.Time             // by when the cluster tries a refused commit again
	sources  string                // that were last seen

	passwords   map[string]string // of the previews that exist
	owners      map[string]string // the source that each preview was last seen with
	retired     []string          // the passwords of previews that were seen to be gone
	rows        map[string]string // the preview that wrote each
	values      map[string]string // the preview that has each generated value, or "" for production
	regenerated bool              // the user has replaced one
	logged      string            // the state that the transcript shows
	sourceAdded time.Time         // earlier comments are by sources that were removed

	movedToBad        bool // the tag "moving" has referred to a broken image
	productionHurried bool // a step since the last rest has changed production
	couldSeparate     bool // replicas of production shared a node at the last rest
	productionExit    int  // of status, at the last rest
}

func newPreviews() *previews {
	return &previews{
		pulls: map[int]*pullRequest{}, commits: map[string]repository{}, expected: map[string]*preview{},
		passwords: map[string]string{}, rows: map[string]string{}, values: map[string]string{},
		owners: map[string]string{}, seeds: newSeeds(),
	}
}

// preview is what the user has asked a preview to be.
type preview struct {
	commit    string
	stacks    []string            // as the commit names them; none if the preview must not exist
	optional  []string            // further stacks that the cluster may take for dependencies
	named     []string            // by --stack
	former    map[string][]string // the earlier names of each stack
	generated map[string]string   // the value that each stack was seen with
	images    map[string]string   // the version that --image gave to STACK/SERVICE
	rows      map[string][]string // that each STACK/VOLUME must have

	expires    time.Time // zero unless the user has chosen a TTL
	quietSince time.Time // zero unless the step sends no requests
	unsure     bool      // it was requested while no source could act on that
	recreated  bool      // it was removed and requested again, with no rest in between
	data       bool      // main asked for data when it was requested
	manual     bool      // `preview apply` has been run for it
	anyImage   bool      // an earlier `preview apply` may have chosen the images
	asleep     bool      // at the last rest
	pushed     bool      // the step gave its pull request a new commit
}

// previewRequest is an automatic deployment, or the arguments of `preview apply`.
type previewRequest struct {
	commit string
	named  []string
	images map[string]string

	automatic bool
}

// refusedInPreviews lists the attributes that only production may have.
var refusedInPreviews = []string{"privileged", "secret", "encrypted", "needy", "external"}

func (s service) isRefusedInPreviews() bool {
	return slices.ContainsFunc(refusedInPreviews, s.has) || s.has("volume") && !s.ownsVolume()
}

// mend makes a commit that can run in a preview, and that changes every service.
func (r *repository) mend() {
	r.invalid = ""
	r.mendMigrations()
	for _, s := range r.services() {
		if s.has("volume") && !s.ownsVolume() {
			s.set([]string{"volume=" + s["id"] + "-own", "rival-"})
		}
		for _, attribute := range refusedInPreviews {
			delete(s, attribute)
		}
		s["tag"] = "1"
		s.bump()
	}
}

func (r *repository) mendMigrations() {
	for _, s := range r.services() {
		if s.hasRiskyMigration() {
			s["migration"] = "ok"
		}
	}
}

// noteMain records a push to main.
func (p *previews) noteMain(commit, parent string) {
	if at := slices.Index(p.main, commit); at >= 0 {
		p.main = p.main[:at]
	} else if at := slices.Index(p.main, parent); at >= 0 {
		p.main = p.main[:at+1]
	}
	p.main = append(p.main, commit)
}

// changedStacks returns the stacks that a commit has changed since it left main. A single stack always counts.
func (w *world) changedStacks(commit string) (names []string) {
	if stacks := w.treeOf(commit).stacks; len(stacks) == 1 {
		return sortedKeys(stacks)
	}
	base := commit
	for base != "" && !slices.Contains(w.previews.main, base) {
		base = w.parents[base]
	}
	tree := w.treeOf(commit)
	before, after := w.render(w.treeOf(base)), w.render(tree)
	for path := range maps.Keys(before) {
		after[path] += "" // a deleted file is a change too
	}
	for path, content := range after {
		if _, exists := tree.stacks[stackOf(path)]; exists && content != before[path] {
			names = append(names, stackOf(path))
		}
	}
	return names
}

// links returns the networks and domains of a stack.
func (r repository) links(name string) []string {
	all := []string{name}
	for _, s := range r.stacks[name].services {
		if s.has("network") {
			all = append(all, s["network"])
		}
		if s.has("domain") {
			all = append(all, s["domain"]+domainSuffix)
		}
	}
	return all
}

func (r repository) refusesPreview(stack string) bool {
	services := slices.Collect(maps.Values(r.stacks[stack].services))
	return len(services) == 0 || r.invalid == stack || slices.ContainsFunc(services, service.isRefusedInPreviews)
}

// addDependencies adds the stacks whose networks a preview's stacks use, or that they are deployed after.
// Others may come along too, if they have shared a network or a domain with them in production.
func (w *world) addDependencies(p *preview) {
	tree := w.treeOf(p.commit)
	for i := 0; i < len(p.stacks); i++ {
		owners := slices.DeleteFunc(tree.links(p.stacks[i]), func(name string) bool {
			return !w.atRest(name) || w.stack(name).Sync != "synced" || w.previews.productionHurried
		})
		for _, name := range append(owners, tree.deployedBefore(p.stacks[i])...) {
			if !tree.refusesPreview(name) && !slices.Contains(p.stacks, name) {
				p.stacks = append(p.stacks, name)
			}
		}
	}
	reached := slices.Clone(p.stacks)
	for i := 0; i < len(reached); i++ {
		for _, name := range append(w.linkedInProduction(tree.links(reached[i])), tree.deployedBefore(reached[i])...) {
			if _, exists := tree.stacks[name]; exists && !slices.Contains(reached, name) {
				reached = append(reached, name)
			}
		}
	}
	p.optional = append(p.optional, reached[len(p.stacks):]...)
}

// linkedInProduction returns the stacks that have ever had one of the links, also under their former names.
func (w *world) linkedInProduction(links []string) (names []string) {
	for _, commit := range w.commits {
		for name, st := range commit.stacks {
			if slices.ContainsFunc(commit.links(name), func(link string) bool { return slices.Contains(links, link) }) {
				names = append(names, name, st.was)
			}
		}
	}
	return names
}

// successorOf returns the name that a stack of an earlier commit has in this one, or "". The stack may have
// had other names before.
func (r repository) successorOf(former string, earlier ...string) string {
	if _, stays := r.stacks[former]; stays {
		return former
	}
	for _, name := range sortedKeys(r.stacks) {
		if was := r.stacks[name].was; was == former || slices.Contains(earlier, name) || slices.Contains(earlier, was) {
			return name
		}
	}
	return ""
}

// following returns what a preview keeps when it gets a commit, under the names that the stacks have there.
func (p preview) following(commit string, tree repository) preview {
	next := preview{
		commit: commit, images: map[string]string{}, rows: map[string][]string{}, former: map[string][]string{},
		generated: map[string]string{}, recreated: p.recreated || len(p.stacks) == 0 || p.unsure, manual: p.manual, asleep: p.asleep,
	}
	for _, old := range slices.Concat(p.stacks, p.optional) {
		name := tree.successorOf(old, p.former[old]...)
		if name == "" || name != old && slices.Contains(p.stacks, name) {
			continue
		}
		if slices.Contains(p.optional, old) {
			next.optional = append(next.optional, name)
			continue
		}
		next.stacks, next.generated[name] = append(next.stacks, name), p.generated[old]
		next.former[name] = append(slices.Clone(p.former[old]), old)
		if slices.Contains(p.named, old) {
			next.named = append(next.named, name)
		}
		for service, version := range p.images {
			if rest, its := strings.CutPrefix(service, old+"/"); its {
				next.images[name+"/"+rest] = version
			}
		}
		for volume, rows := range p.rows {
			for _, s := range tree.stacks[name].services {
				renamed := volume == old+"/"+s["was"] && p.rows[old+"/"+s["volume"]] == nil
				if s.ownsVolume() && (volume == old+"/"+s["volume"] || renamed) {
					next.rows[name+"/"+s["volume"]] = rows
				}
			}
		}
	}
	return next
}

// afterRequest returns what a preview becomes, unless the request is refused.
func (w *world) afterRequest(old preview, r previewRequest) (next preview, refused bool) {
	tree, explicit, repeated := w.treeOf(r.commit), len(r.named) > 0, old.commit == r.commit
	next = old.following(r.commit, tree)
	next.data = w.git.data
	if !explicit && !repeated {
		next.stacks, next.optional = slices.Clone(next.named), nil
	}
	next.stacks, next.named = append(next.stacks, r.named...), append(next.named, r.named...)
	if !explicit {
		next.stacks = append(next.stacks, w.changedStacks(r.commit)...)
	}
	maps.DeleteFunc(next.images, func(service, _ string) bool {
		return !repeated && (!explicit || slices.Contains(r.named, stackOf(service)))
	})
	maps.Copy(next.images, r.images)
	for service := range r.images {
		next.stacks, refused = append(next.stacks, stackOf(service)), tree.services()[service] == nil
	}
	// The images that CI has built for one commit do not fit the next.
	refused = refused || r.automatic && !repeated && len(old.images) > 0 || slices.ContainsFunc(next.stacks, tree.refusesPreview)
	if !explicit {
		w.addDependencies(&next)
	}
	next.stacks = slices.Compact(slices.Sorted(slices.Values(next.stacks)))
	next.optional = slices.DeleteFunc(next.optional, func(name string) bool { return slices.Contains(next.stacks, name) })
	dropped := func(name string) bool { return !slices.Contains(next.stacks, stackOf(name)) }
	maps.DeleteFunc(next.rows, func(volume string, _ []string) bool { return dropped(volume) })
	maps.DeleteFunc(next.generated, func(stack, _ string) bool { return dropped(stack) })
	for _, name := range next.stacks {
		if was := tree.stacks[name].was; was != "" {
			next.former[name] = append(next.former[name], was)
		}
	}
	return next, refused
}

// with returns the preview with those of its optional stacks that the cluster has chosen.
func (p preview) with(chosen []string) preview {
	along := slices.DeleteFunc(slices.Clone(p.optional), func(name string) bool { return !slices.Contains(chosen, name) })
	p.stacks, p.optional = slices.Compact(slices.Sorted(slices.Values(append(along, p.stacks...)))), nil
	return p
}

// expectedPreview returns the model of a preview, which may be one that must not exist.
func (w *world) expectedPreview(name string) *preview {
	if w.previews.expected[name] == nil {
		w.previews.expected[name] = &preview{}
	}
	return w.previews.expected[name]
}

// follows reports whether one source reads main, and can find its stacks in a tree.
func (w *world) follows(tree repository) bool {
	sources := w.status.Sources
	return len(sources) == 1 && sources[0].Problem == "" && (sources[0].Environment != "") == tree.listed &&
		tree.listed == w.git.listed && !w.previews.productionHurried
}

// expectPull updates the model after a change to a pull request.
func (w *world) expectPull(p *pullRequest, was forgePull) {
	want, follows := w.expectedPreview(p.name()), w.follows(w.treeOf(p.head))
	switch {
	case p.qualifies() && was.qualifies() && p.head == was.head:
	case p.qualifies():
		p.unsure = !follows
		w.expectAutomatic(p, want)
	case !p.open || p.automatic:
		follows = w.follows(w.git)
		p.automatic, p.refused, p.unsure = false, false, !follows
		*want = preview{unsure: !follows || want.unsure, manual: want.manual && (want.unsure || !follows)}
	default:
		p.refused, p.unsure = false, p.unsure || !follows
	}
}

// expectNewSource updates the model after a source was added or removed. The previews of a removed one stay
// until they expire or are replaced, and a new one writes its own comments.
func (w *world) expectNewSource() {
	for _, want := range w.previews.expected {
		*want = preview{unsure: true}
	}
	for _, p := range w.previews.pulls {
		p.heads = []string{p.head}
		p.automatic, p.refused = false, false
		if p.unsure = !p.qualifies() || !w.follows(w.treeOf(p.head)); !p.unsure {
			w.expectAutomatic(p, w.expectedPreview(p.name()))
		}
	}
}

func (w *world) expectAutomatic(p *pullRequest, want *preview) {
	if p.automatic, p.refused = true, false; want.commit == p.head && len(want.stacks) > 0 {
		want.unsure = want.unsure || p.unsure
		return
	}
	next, refused := w.afterRequest(*want, previewRequest{commit: p.head, automatic: true})
	// What an earlier request has named is lost only if the cluster has acted on the change before this one.
	unsure := p.unsure || want.unsure && (refused || want.manual) || refused && w.hurried != nil
	if p.refused = refused; !refused {
		*want = next
		want.pushed = true
	}
	want.unsure = unsure
}

// previewCommand ends the step of a command that changes only previews.
func (w *world) previewCommand(c *command) {
	if w.previews == nil {
		return
	}
	if c.is("preview apply", "preview extend", "preview rm") {
		w.notePreviewCommand(c)
	}
	if c.is("preview reset") && c.exit != 1 { // unless it is refused, a reset continues after the command has ended
		w.noteReset(c.target())
	}
	w.label = "preview " + strings.TrimPrefix(c.name, "preview ")
	w.endPreviewStep()
}

func (w *world) notePreviewCommand(c *command) {
	want := w.expectedPreview(cmp.Or(c.flag("--name"), c.target()))
	switch {
	case c.is("preview apply"):
		if !w.noteApply(c, want) {
			return
		}
	case c.exit != 0:
		return
	case c.is("preview rm"):
		*want = preview{unsure: want.unsure}
	}
	want.expires = time.Time{}
	if ttl, err := time.ParseDuration(c.flag("--ttl")); err == nil {
		want.expires = time.Now().Add(ttl)
	}
}

// noteApply also verifies the exit code. It reports whether the request was accepted.
func (w *world) noteApply(c *command, want *preview) bool {
	var number int
	fmt.Sscanf(c.flag("--ref"), "refs/pull/%d/head", &number)
	pull := w.previews.pulls[number]
	if pull == nil {
		return false
	}
	request := previewRequest{commit: pull.head, named: strings.Fields(c.flag("--stack"))}
	if service, image, given := strings.Cut(c.flag("--image"), "="); given {
		request.images = map[string]string{service: image[strings.LastIndex(image, ":")+1:]}
	}
	next, refused := w.afterRequest(*want, request)
	next.unsure = want.unsure || !w.follows(w.treeOf(pull.head))
	accepted := c.exit != 1 && c.exit != exitRefused
	if w.applies("preview apply", skipIf(next.unsure, noSource)) && accepted == refused {
		w.fail("preview apply", "the exit code is %d for the stacks %v, which a preview must refuse: %v", c.exit, next.stacks, refused)
	}
	if !accepted {
		return false
	}
	next.manual = true
	if *want = next; c.flag("--name") == pull.name() {
		pull.refused = false
	}
	if c.has("--wait") && c.exit == exitHealthy && !next.unsure {
		if missing := w.missingFrom(c.flag("--name"), next, w.cluster.containers()); missing != "" {
			w.fail("preview apply", "--wait exited with 0, but %s", missing)
		}
	}
	return true
}

// outlook is what must become of a preview.
type outlook int

const (
	mustRun outlook = iota
	mayFail
	mustFail
)

func (w *world) outlookOf(p preview) (worst outlook) {
	for name, s := range w.servicesOf(p) {
		switch version := p.versionOf(name, s); {
		case version == "bad":
			worst = mustFail
		case version == "500", version == "moving" && w.previews.movedToBad, s.has("rival"), s["migration"] == "strict":
			worst = max(worst, mayFail)
		}
	}
	return worst
}

// servicesOf returns the services of a preview, by STACK/NAME as its commit has them.
func (w *world) servicesOf(p preview) map[string]service {
	all := w.treeOf(p.commit).services()
	maps.DeleteFunc(all, func(name string, _ service) bool { return !slices.Contains(p.stacks, stackOf(name)) })
	return all
}

func (p preview) versionOf(name string, s service) string {
	if version, given := p.images[name]; given {
		return version
	}
	return s["tag"]
}
