package operations

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	brokenMask      = "bad"
	rehearsalSuffix = "-rehearsal"
	schemaFile      = ".schema" // names the last migration of a volume; it is not a row
)

// maskCommand renames each row with the number that its input gives.
var maskCommand = []string{"/busybox", "mask"}

// masked returns what a mask makes of a row: the mask 2 turns r7 into m2-7. Without a mask, the row stays.
func masked(mask, row string) string {
	if mask == "" || !isRow(row) {
		return row
	}
	return "m" + mask + "-" + row[1:]
}

func allMasked(mask string, rows []string) (all []string) {
	for _, row := range rows {
		all = append(all, masked(mask, row))
	}
	return all
}

var (
	isSeedRow = regexp.MustCompile(`^(r|m\d-|mbad-)\d+$`).MatchString // is from production
	quotedRow = regexp.MustCompile(`\b([rp]|m\d-|mbad-)\d+\b`)
)

// seedRows selects the rows that a preview has not written itself.
func seedRows(rows []string) []string {
	return slices.DeleteFunc(slices.Clone(rows), func(row string) bool { return !isSeedRow(row) })
}

func (s service) hasBackups() bool { return s.ownsVolume() && s.has("backup") }

// hasRiskyMigration reports whether a service has a migration that production must not get.
func (s service) hasRiskyMigration() bool { return s.has("migration") && s["migration"] != "ok" }

func (c container) isRehearsal() bool { return strings.HasSuffix(c.preview(), rehearsalSuffix) }
func (c container) isStaged() bool    { return strings.HasPrefix(c.volume, ".staged/") }
func (c container) migration() string { return c.env["MIGRATION"] }

// failsToMigrate reports whether a pre_start step fails on the rows that it found.
func (c container) failsToMigrate() bool {
	return c.migration() == "strict" && len(seedRows(c.found)) > 0
}

func (c container) schema() string {
	text, _ := os.ReadFile(filepath.Join(c.dir, schemaFile))
	return string(text)
}

// seedKeys adds a service's mask and migration.
func seedKeys(name string, s service, keys object) {
	if s.hasBackups() && s.has("mask") {
		keys["x-gitswarm"].(object)["backup"].(object)["mask"] = object{"command": maskCommand, "file": name + ".mask"}
	}
	if s.has("migration") {
		keys["environment"].(object)["MIGRATION"], keys["pre_start"] = s["migration"], []object{{"command": oneOffCommand}}
	}
}

// seeds is the model of the data that previews start with.
type seeds struct {
	moments    []moment
	missedData bool                // when a rehearsal last waited for it
	lastRest   int                 // its index in moments
	windows    map[string]*window  // by preview
	released   map[string]bool     // the rows, masked or not, that a grant has ever covered
	bases      map[string][]string // by the row of a preview: the rows of production that were beside it
	obsolete   map[string]bool     // the rows of previews that a reset must remove
	prepared   map[string]bool     // the maskings whose seeds exist; see masking.String
	maskings   []masking           // those
	started    []container         // in previews, and not yet judged
}

func newSeeds() seeds {
	return seeds{
		windows: map[string]*window{}, released: map[string]bool{},
		bases: map[string][]string{}, obsolete: map[string]bool{}, prepared: map[string]bool{},
	}
}

// moment is what production offered to previews at one time.
type moment struct {
	enabled bool             // by the setting on main
	offers  map[string]offer // by STACK/VOLUME
}

// offer is what a preview's volume may start with.
type offer struct {
	rows     [][]string
	mayFail  bool // the preview may get no data, and fail
	optional bool // the volume may start empty
}

// window is the time in which a preview's new volumes and its rehearsal may have got their data.
type window struct {
	since     int                 // index of its first moment
	accepted  map[string][]string // what the volume of each identity has started with before
	rehearsal rehearsal
}

func (w *world) windowOf(preview string) *window {
	preview = strings.TrimSuffix(preview, rehearsalSuffix)
	if w.previews.windows[preview] == nil {
		w.previews.windows[preview] = &window{since: w.previews.lastRest, accepted: map[string][]string{}}
	}
	return w.previews.windows[preview]
}

// noteGrant updates the model after `policy grant` or `policy revoke`.
func (w *world) noteGrant(c *command) {
	grant := strings.Join(c.operands, " ")
	switch {
	case c.exit != 0:
	case !strings.HasSuffix(c.operand(1), "masked-data"):
		w.grants[c.stack()] = c.is("policy grant")
	case c.is("policy grant"):
		w.dataGrants[grant] = true
	default:
		delete(w.dataGrants, grant)
	}
}

// permits reports whether a grant releases the backups of a service to a receiver. An administrator's own
// restore has none, and needs only a mask.
func (w *world) permits(service, mask, receiver string) bool {
	granted := func(rule string) bool {
		return w.dataGrants[service+" "+rule+" "+receiver] || w.dataGrants[stackOf(service)+" "+rule+" "+receiver]
	}
	return granted("unmasked-data") || mask != "" && (receiver == "" || granted("masked-data"))
}

// usesSeeds reports whether a commit of main has ever asked for data.
func (w *world) usesSeeds() bool {
	return w.previews != nil && slices.ContainsFunc(sortedKeys(w.commits), func(id string) bool { return w.commits[id].data })
}

// noteOffers adds a moment.
func (w *world) noteOffers() {
	if w.previews == nil {
		return
	}
	now := moment{w.git.data, map[string]offer{}}
	if w.usesSeeds() {
		backups := w.newestBackups()
		for _, volume := range w.volumes() {
			now.offers[volume] = w.offerOf(volume, "previews", backups[w.data.onDisk(volume)])
			for _, row := range slices.Concat(now.offers[volume].rows...) {
				w.previews.released[row] = true
			}
		}
	}
	w.previews.moments = append(w.previews.moments, now)
}

// noteRolledBackOffers adds the moment at which production ran the commits that this step has rolled back.
func (w *world) noteRolledBackOffers() {
	atRest, found := w.status.Stacks, false
	w.status.Stacks = slices.Clone(atRest)
	for i, st := range atRest {
		if st.Rollout != nil && st.Rollout.Phase == "rolled-back" && !w.isUnchanged(st.Name) {
			w.status.Stacks[i].Running, found = st.Accepted, true
		}
	}
	if found {
		w.noteOffers()
	}
	w.status.Stacks = atRest
}

// newestBackups returns the backups that may be the newest usable one of each volume, by its name on disk.
func (w *world) newestBackups() map[string]copyList {
	var stored []storedCopy
	for _, node := range slices.Concat(w.nodes, w.down) {
		stored = append(stored, w.readBackups(node)...)
	}
	slices.SortFunc(stored, func(a, b storedCopy) int { return cmp.Compare(a.id, b.id) })
	all, listed := map[string]copyList{}, w.backupList()
	for _, s := range stored {
		c, exists := w.copyOf(s.volume, s, listed)
		if c.doubtful = c.doubtful || !w.isUp(c.place) || len(c.rows) == 0; exists && !c.doubtful {
			all[s.volume] = nil
		}
		if exists {
			all[s.volume] = append(all[s.volume], c)
		}
	}
	for volume := range all {
		if w.data.histories[volume] != nil { // after an empty start, an earlier backup is the default
			all[volume] = append(all[volume], w.newestBackup(volume)...)
		}
	}
	return all
}

// offerOf applies the mask and the grants of the commit that production runs. If that is not certain, any may apply.
// Backups are offered even if no service has `backup:` for them. They then have no mask, and need the grant of
// the service that mounts the volume: one of its own stack, or else one that uses it as an external volume.
func (w *world) offerOf(volume, receiver string, backups copyList) (o offer) {
	owner := stackOf(volume)
	trees, certain := w.treesRunBy(owner)
	users := slices.DeleteFunc(servicesIn(trees, owner, certain, service.ownsVolume), func(u volumeUser) bool {
		return !w.keepsDataIn(u, volume, certain)
	})
	if len(backups) > 0 && (len(users) == 0 || !certain) {
		users = append(users, w.sharersOf(volume, trees, certain)...)
	}
	if len(backups) > 0 && (len(users) == 0 || !certain) {
		borrowers, known := w.borrowersOf(volume)
		users, certain = append(users, borrowers...), certain && known
	}
	configured := slices.ContainsFunc(users, volumeUser.hasBackups)
	o.optional = !certain || len(users) == 0 || !configured && len(backups.certain()) == 0
	o.mayFail = !certain
	for _, u := range users {
		if u.hasBackups() {
			w.addOffer(&o, u.id, receiver, u.service["mask"], backups)
		} else if len(backups) > 0 && (!configured || !certain) {
			w.addOffer(&o, u.id, receiver, "", backups)
		}
	}
	return o
}

// volumeUser is a service that mounts a volume.
type volumeUser struct {
	service
	id string
}

// refersTo reports whether a name in a commit of a volume's stack means that volume. A rollback does not undo
// a rename, so the commit that runs may have one of its former names.
func (w *world) refersTo(name, volume string) bool {
	name = stackOf(volume) + "/" + name
	return name == volume || cmp.Or(w.storedAs[name], name) == w.data.onDisk(volume)
}

// keepsDataIn reports whether a service has its data in a volume. If a variable selects that, its containers tell.
func (w *world) keepsDataIn(u volumeUser, volume string, certain bool) bool {
	if running := w.of(u.id); u.has("location") && certain && len(running) > 0 {
		return running[0].volume == w.data.onDisk(volume)
	}
	return w.refersTo(u.service["volume"], volume) || u.has("location") && w.refersTo(u.service["id"]+"-spare", volume)
}

// sharersOf returns the services of a volume's stack that mount it beside its database, or after that has left it.
func (w *world) sharersOf(volume string, trees []repository, certain bool) (all []volumeUser) {
	for _, tree := range trees {
		for name, st := range tree.stacks {
			shares := func(s service) bool { return s.has("shares") && w.refersTo(sharedVolume(st, s), volume) }
			only := repository{stacks: map[string]stack{name: st}}
			all = append(all, servicesIn([]repository{only}, stackOf(volume), certain, shares)...)
		}
	}
	return all
}

// treesRunBy returns the commit that a stack runs, or all commits if that is not certain.
func (w *world) treesRunBy(stack string) (trees []repository, certain bool) {
	_, running, _ := strings.Cut(w.stack(stack).Running, "sha1:")
	if _, known := w.commits[running].stacks[stack]; known && w.atRest(stack) && w.hurried == nil && w.production() != "" {
		return []repository{w.commits[running]}, true
	}
	trees = []repository{w.tree}
	for _, id := range sortedKeys(w.commits) {
		trees = append(trees, w.commits[id])
	}
	return trees, false
}

// servicesIn selects services of a stack. Unless its commit is certain, the stack may have had any name.
func servicesIn(trees []repository, stack string, certain bool, selects func(service) bool) (users []volumeUser) {
	for _, tree := range trees {
		for name, s := range tree.services() {
			if id := stack + strings.TrimPrefix(name, stackOf(name)); selects(s) && (id == name || !certain) {
				users = append(users, volumeUser{s, id})
			}
		}
	}
	return users
}

// borrowersOf returns the services that may have a volume as an external one, except for replicated ones.
func (w *world) borrowersOf(volume string) (all []volumeUser, certain bool) {
	certain = true
	for _, st := range w.status.Stacks {
		trees, known := w.treesRunBy(st.Name)
		users := servicesIn(trees, st.Name, known, func(s service) bool {
			replicated := s.has("quorum") || s.has("replicas") && s["replicas"] != "1"
			return !s.ownsVolume() && !replicated && w.data.onDisk(s["volume"]) == w.data.onDisk(volume)
		})
		all, certain = append(all, users...), certain && (known || len(users) == 0)
	}
	return all, certain
}

func (w *world) addOffer(o *offer, id, receiver, mask string, backups copyList) {
	if !w.permits(id, mask, receiver) {
		o.optional, o.mayFail = o.optional || len(w.dataGrants) > 0, true // it fails if no volume is covered
		return
	}
	o.mayFail = o.mayFail || len(backups.certain()) == 0
	if mask == brokenMask {
		o.mayFail = true
		return
	}
	for _, b := range backups {
		o.rows = append(o.rows, allMasked(mask, b.rows))
	}
}

// maskedBackups returns what `volume restore --mask` may give staging.
func (w *world) maskedBackups(source string) (copies copyList) {
	for _, rows := range w.offerOf(w.data.nameOf(source), "", w.newestBackup(source)).rows {
		copies = append(copies, dataCopy{kind: "seed", place: "any node", rows: rows})
	}
	return copies
}

// isFork reports whether a preview or its rehearsal belongs to a pull request from a fork.
func (w *world) isFork(preview string) bool {
	_, digits, _ := strings.Cut(previewName.FindString(preview), "-")
	number, _ := strconv.Atoi(digits)
	return w.previews.pulls[number] != nil && w.previews.pulls[number].fork
}

// offerTo sums up what some moments offered to the database of a preview. Only a volume that has the
// same name in production, or that a commit declares as renamed, must get that one's data.
func (w *world) offerTo(preview, identity string, moments []moment) (sum offer) {
	want := w.expectedPreview(strings.TrimSuffix(preview, rehearsalSuffix))
	enabled := func(m moment) bool { return m.enabled }
	if w.isFork(preview) || !want.data && !slices.ContainsFunc(moments, enabled) {
		return offer{optional: true}
	}
	certain, possible := w.counterparts(*want, identity)
	for _, m := range moments {
		at := slices.IndexFunc(certain, func(volume string) bool { _, exists := m.offers[volume]; return exists })
		sum.optional = sum.optional || at < 0 || !m.enabled || !want.data || want.unsure
		for volume, o := range m.offers {
			_, name, _ := strings.Cut(volume, "/")
			if slices.Contains(possible, name) {
				sum.rows, sum.mayFail = append(sum.rows, o.rows...), sum.mayFail || o.mayFail
			}
			sum.optional = sum.optional || at >= 0 && volume == certain[at] && o.optional
		}
	}
	return sum
}

// counterparts returns the volumes of production that a preview's commit refers a database to, and the names
// that its volume has had in any commit.
func (w *world) counterparts(p preview, identity string) (certain, possible []string) {
	tree := w.treeOf(p.commit)
	for name, s := range tree.services() {
		if stack := stackOf(name); s["id"] == identity && s["image"] == "db" {
			certain = []string{stack + "/" + s["volume"], tree.stacks[stack].was + "/" + s["volume"], stack + "/" + s["was"], s["was"]}
			certain = append(certain, w.git.successorOf(stack)+"/"+s["volume"])
		}
	}
	for _, id := range slices.Concat(sortedKeys(w.commits), sortedKeys(w.previews.commits)) {
		for _, s := range w.treeOf(id).services() {
			if strings.TrimRight(s["id"], "x") == strings.TrimRight(identity, "x") {
				possible = append(possible, s["volume"], s["id"]+"-spare")
			}
		}
	}
	return certain, possible
}

// mayLackData reports whether production now gives a preview a reason to fail.
func (w *world) mayLackData(name string, p preview) bool {
	if !w.usesSeeds() {
		return false
	}
	now := w.previews.moments[len(w.previews.moments)-1:]
	for _, s := range w.servicesOf(p) {
		if s.has("volume") && w.offerTo(name, s["id"], now).mayFail {
			return true
		}
	}
	return false
}

// noteReset updates the model after `preview reset`.
func (w *world) noteReset(name string) {
	clear(w.expectedPreview(name).rows)
	clear(w.windowOf(name).accepted)
	w.windowOf(name).rehearsal = rehearsal{}
	for row, author := range w.previews.rows {
		w.previews.obsolete[row] = w.previews.obsolete[row] || author == name
	}
	w.counts["previews that were reset"]++
}
