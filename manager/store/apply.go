package store

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/gitswarm/gitswarm/swarm"
)

// Reasons why a command changes nothing.
var (
	// ErrStale voids a decision that was taken on a record that has changed.
	ErrStale = errors.New("the command is based on stale state")
	// ErrNotFound means that what the command speaks of is not there.
	ErrNotFound = errors.New("not found")
)

// change is one command on its way into the state. It is written only with
// what the command carries, so every manager ends up with equal state.
type change struct {
	txn   *memdb.Txn
	tasks *tasks // a copy, which becomes the state's with the transaction
	meta  meta
	index uint64
	now   time.Time // the cluster's
	by    string
	marks marks

	approved []swarm.Risk // by the command
	recorded bool         // the command has a Change, so all managers know swarm.ChangeLevel
}

// apply writes one command into the state, wholly or, if it returns an error,
// not at all. The index and the cluster's time move on either way.
func apply(db *memdb.MemDB, index uint64, c Command) (marks, error) {
	txn, touched, err := stage(db, index, c)
	txn.Commit()
	return touched, err
}

// stage is apply without the commit. The caller must commit the transaction, even after an error.
func stage(db *memdb.MemDB, index uint64, c Command) (*memdb.Txn, marks, error) {
	txn := db.Txn(true)
	m, _ := get[meta](txn, tableMeta, tableMeta)
	m.Index = index
	if c.At.After(m.Now) {
		m.Now = c.At
	}
	ch := &change{txn: txn, tasks: tasksIn(txn).copy(), meta: m, index: index, now: m.Now, by: c.By, marks: newMarks()}
	if ch.recorded = c.Change != nil; ch.recorded {
		ch.approved = c.Change.Risks
	}

	err := ch.command(c)
	if err == nil {
		ch.abandonApproved()
		err = ch.trackChanges(&View{txn: db.Txn(false)}, c)
	}
	if err != nil {
		txn.Abort()
		txn = db.Txn(true)
		put(txn, tableMeta, m)
		return txn, newMarks(), err
	}
	ch.markHistory(m)
	put(txn, tableMeta, ch.meta)
	put(txn, tableTasks, *ch.tasks)
	return txn, ch.marks, nil
}

func (ch *change) command(c Command) error {
	switch {
	case c.PutSource != nil:
		return ch.putSource(*c.PutSource)
	case c.RemoveSource != nil:
		return ch.removeSource(*c.RemoveSource)
	case c.SawSource != nil:
		return ch.sawSource(c.SawSource.Source, c.SawSource.Status)
	case c.AcceptStacks != nil:
		return ch.acceptStacks(*c.AcceptStacks)
	case c.SettleChange != nil:
		return ch.settleChange(*c.SettleChange)
	case c.UpdateJoints != nil:
		return ch.updateJoints(c.UpdateJoints.Stacks)
	case c.UpdateBuilds != nil:
		return ch.updateBuilds(*c.UpdateBuilds)
	case c.Decide != nil:
		return ch.decideIfUndisturbed(*c.Decide)
	case c.ReportStatus != nil:
		return ch.reportStatus(*c.ReportStatus)
	case c.PutNode != nil:
		return ch.putNode(*c.PutNode)
	case c.Operate != nil:
		return ch.operate(*c.Operate)
	case c.PutGrants != nil:
		return ch.putGrants(*c.PutGrants)
	case c.AbandonDirectory != nil:
		return ch.abandonDirectory(*c.AbandonDirectory)
	case c.AdoptDirectory != nil:
		return ch.adoptDirectory(*c.AdoptDirectory)
	case c.Abandon != nil:
		return ch.abandon(c.Abandon, c.DropVolumes)
	case c.DropVolumes != nil:
		return ch.dropVolumes(c.DropVolumes)
	case c.KeepVolumes != nil:
		ch.keepVolumes(c.KeepVolumes)
		return nil
	case c.PutVolume != nil:
		return ch.putVolume(*c.PutVolume)
	case c.AdoptVolume != nil:
		return ch.adoptVolume(*c.AdoptVolume)
	case c.MoveVolumes != nil:
		return ch.moveVolumes(*c.MoveVolumes)
	case c.Lead != nil:
		return ch.lead(*c.Lead)
	case c.PutCluster != nil:
		return ch.putCluster(*c.PutCluster)
	case c.RemoveNode != nil:
		return ch.removeNode(*c.RemoveNode)
	case c.PutToken != nil:
		return ch.putToken(*c.PutToken)
	case c.DropToken != nil:
		return ch.dropToken(*c.DropToken)
	case c.PutNetwork != nil:
		return ch.putNetwork(*c.PutNetwork)
	case c.DropNetwork != nil:
		return ch.dropNetwork(*c.DropNetwork)
	case c.PutRegistry != nil:
		return ch.putRegistry(*c.PutRegistry)
	case c.DropRegistry != nil:
		return ch.dropRegistry(*c.DropRegistry)
	case c.PutImage != nil:
		return ch.putImage(*c.PutImage)
	case c.DropImage != nil:
		return ch.dropImage(*c.DropImage)
	case c.PutAgeKey != nil:
		return ch.putAgeKey(*c.PutAgeKey)
	case c.DropAgeKey != nil:
		return ch.dropAgeKey(*c.DropAgeKey)
	case c.PutSecret != nil:
		return ch.putSecret(*c.PutSecret)
	case c.DropSecret != nil:
		return ch.dropSecret(*c.DropSecret)
	case c.PutVariables != nil:
		return ch.putVariables(*c.PutVariables)
	case c.PutGenerated != nil:
		return ch.putGenerated(*c.PutGenerated)
	case c.PutBackup != nil:
		return ch.putBackup(*c.PutBackup)
	case c.DropBackup != nil:
		return ch.dropBackup(*c.DropBackup)
	case c.AmendBackup != nil:
		return ch.amendBackup(*c.AmendBackup)
	case c.PutDrillHistory != nil:
		return ch.putDrillHistory(*c.PutDrillHistory)
	case c.ImportBackups != nil:
		return ch.importBackups(*c.ImportBackups)
	case c.PutBackupTarget != nil:
		return ch.putBackupTarget(*c.PutBackupTarget)
	case c.DropBackupTarget != nil:
		return ch.dropBackupTarget(*c.DropBackupTarget)
	case c.PutStateBackup != nil:
		return ch.putStateBackup(*c.PutStateBackup)
	case c.UpdateStandby != nil:
		return ch.updateStandby(*c.UpdateStandby)
	case c.PutRestore != nil:
		return ch.putRestore(*c.PutRestore)
	case c.DropRestore != nil:
		return ch.dropRestore(*c.DropRestore)
	case c.PutCertificate != nil:
		return ch.putCertificate(*c.PutCertificate)
	case c.DropCertificate != nil:
		return ch.dropCertificate(*c.DropCertificate)
	case c.PutIssuer != nil:
		return ch.putIssuer(*c.PutIssuer)
	case c.PutReceiver != nil:
		return ch.putReceiver(*c.PutReceiver)
	case c.DropReceiver != nil:
		return ch.dropReceiver(*c.DropReceiver)
	case c.Tell != nil:
		return ch.updateNotificationState(*c.Tell)
	case c.NoteForge != nil:
		return ch.noteForge(*c.NoteForge)
	case c.PutImageUpdates != nil:
		return ch.putImageUpdates(*c.PutImageUpdates)
	case c.Audit != nil:
		ch.audit(*c.Audit, c.KeepAudits)
		return nil
	case c.Archive != nil:
		return ch.archive(*c.Archive)
	case c.WriteKV != nil:
		ch.writeKV(*c.WriteKV)
		return nil
	case c.DropKeyspace != nil:
		ch.dropKeyspace(*c.DropKeyspace)
		return nil
	case c.SetIdle != nil:
		ch.setIdle(*c.SetIdle)
		return nil
	case c.SetPreviewAccess != nil:
		return ch.setPreviewAccess(*c.SetPreviewAccess)
	case c.PutWindow != nil:
		return ch.putWindow(*c.PutWindow)
	case c.DropWindow != nil:
		ch.dropWindow(*c.DropWindow)
		return nil
	case c.Separate != nil:
		return ch.separate(*c.Separate)
	case c.EncryptNetworks != nil:
		return ch.encryptNetworks(*c.EncryptNetworks)
	case c.LogOut != nil:
		return ch.logOut(*c.LogOut)
	case c.PutRefreshes != nil:
		return ch.putRefreshes(*c.PutRefreshes)
	case c.UpdatePreview != nil:
		return ch.updatePreview(*c.UpdatePreview)
	case c.NoteInputs != nil:
		ch.noteInputs(*c.NoteInputs)
		return nil
	}
	return errors.New("empty command")
}

// putSource writes what an operator says of a source. Status is gitsync's and
// stays, as does what was done for pull requests; Approved and Created, once set, stay too.
func (ch *change) putSource(source swarm.Source) error {
	if source.ID == "" {
		return errors.New("put source: id is required")
	}
	old, known := get[swarm.Source](ch.txn, tableSources, string(source.ID))
	source.Status, source.Reviews, source.Unreviewed, source.Unreported = old.Status, old.Reviews, old.Unreviewed, old.Unreported
	source.PreviewContext, source.Refreshes = old.PreviewContext, old.Refreshes
	source.Proposals, source.Statuses = old.Proposals, old.Statuses
	source.Approved = source.Approved || old.Approved
	if known {
		source.Created = old.Created
	} else {
		if source.Created.IsZero() {
			source.Created = ch.now
		}
		ch.sourceEvent(source.ID, "", " was added"+ch.byWhom())
	}
	put(ch.txn, tableSources, source)
	ch.marks.source(source.ID)
	return nil
}

// removeSource forgets a source. Its stacks stay as they are: whoever wants
// them gone proposes their removal first.
func (ch *change) removeSource(id swarm.SourceID) error {
	source, ok := get[swarm.Source](ch.txn, tableSources, string(id))
	if !ok {
		return fmt.Errorf("remove source %q: %w", id, ErrNotFound)
	}
	ch.keepEnvironment(source)
	remove(ch.txn, tableSources, source)
	ch.marks.source(id)
	ch.sourceEvent(id, "", " was removed"+ch.byWhom())
	return nil
}

// sourceEvent records an event whose text follows the name of a source.
func (ch *change) sourceEvent(id swarm.SourceID, revision swarm.Revision, text string) {
	event := swarm.Event{Kind: "source", Revision: revision, Text: "source " + string(id) + text}
	if ch.recorded || ch.meta.Changes > 0 { // all managers know the field
		event.Source = id
	}
	ch.event(event)
}

// sawSource replaces a source's status.
func (ch *change) sawSource(id swarm.SourceID, status swarm.SourceStatus) error {
	source, ok := get[swarm.Source](ch.txn, tableSources, string(id))
	if !ok {
		return fmt.Errorf("write status of source %q: %w", id, ErrNotFound)
	}
	switch {
	case status.Problem != "" && status.Problem != source.Status.Problem:
		ch.sourceEvent(id, status.Head, ": "+status.Problem)
	case status.Problem == "" && source.Status.Problem != "":
		ch.sourceEvent(id, status.Head, " is readable again")
	}
	source.Status = status
	put(ch.txn, tableSources, source)
	ch.marks.source(id)
	return nil
}

// putGrants replaces all grants. Any stack may be allowed something now.
func (ch *change) putGrants(g PutGrants) error {
	put(ch.txn, tableGrants, grants{Grants: g.Grants})
	ch.marks.everything = true
	ch.event(swarm.Event{Kind: "operator", Text: "grants were changed" + ch.byWhom()})
	return nil
}

// dropVolumes gives volumes up, and forgets those that were given up before:
// the first time the node is to remove them, the second time it has. Who speaks
// of a volume as it is not any more is passed over: it was given up, or removed
// and made anew, since.
func (ch *change) dropVolumes(volumes []swarm.KeptVolume) error {
	for _, v := range volumes {
		kept, ok := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(v.ID, v.Node))
		switch {
		case !ok, !kept.Dropped.Equal(v.Dropped):
			continue
		case kept.Dropped.IsZero():
			kept.Dropped, kept.Aside, kept.Fault = ch.now, v.Aside, ""
			// Right after an undo or restore, the node's report still has the files that were replaced.
			if disk, _ := ch.reportOf(v.Node).Find(v.ID); disk.Stamp.NewerThan(kept.Stamp) && !kept.Stamp.Supersedes(disk.Stamp) {
				kept.Stamp = disk.Stamp // these files are given up: a node keeps any that are newer
			}
			put(ch.txn, tableVolumes, kept)
			if kept.Node == "" { // a share: no node has anything to remove
				remove(ch.txn, tableVolumes, kept)
			}
			ch.event(swarm.Event{Kind: "volume", Node: v.Node, Text: "volume " + ch.shown(v.ID) + " was released" + ch.byWhom()})
			if !kept.Moved() {
				ch.dropKeyspaceWithVolumes(ch.view().VolumeOwner(v.ID))
			}
		default:
			remove(ch.txn, tableVolumes, kept)
			ch.removeFromReport(kept)
			ch.noteSetAside(kept)
		}
		ch.marks.node(v.Node)
	}
	return nil
}

// lead opens a leader's term: monitor windows begin anew, decisions that an
// earlier leader left on their way are void, and nothing is taken as known.
func (ch *change) lead(l Lead) error {
	if ch.meta.Cluster == "" {
		ch.meta.Cluster = l.Cluster
	}
	for _, record := range list[swarm.StackRecord](ch.txn, tableStacks, byID) {
		if !record.Rollout.Phase.Ended() || ch.asksToGo(record.Name) {
			record.Rollout.Opened = ch.now
			ch.record(record)
		}
	}
	ch.marks.everything = true
	return nil
}

// asksToGo reports whether a task of the stack was asked to go and has not.
func (ch *change) asksToGo(stack swarm.StackName) bool {
	for t := range ch.tasks.of(stack) {
		if t.Desired >= swarm.DesiredDrain && t.Status.State.Live() {
			return true
		}
	}
	return false
}

// record writes a stack's record after a change by anyone but the reconciler.
func (ch *change) record(record swarm.StackRecord) {
	record.Version = ch.index
	put(ch.txn, tableStacks, record)
	ch.marks.stack(record.Name)
}

// event puts an event into the ring.
func (ch *change) event(e swarm.Event) {
	ch.appendEvent(tableEvents, &ch.meta.Events, e)
	ch.evictEvent(tableEvents, ch.meta.Events)
}

// appendEvent adds an event to a ring that has had count events.
func (ch *change) appendEvent(ring string, count *uint64, e swarm.Event) {
	e.Index, e.At = ch.index, ch.now
	*count++
	put(ch.txn, ring, numbered{Number: *count, Event: e})
}

// evictEvent removes the oldest event of a ring that has had count events, if it is full.
func (ch *change) evictEvent(ring string, count uint64) {
	if count > eventLimit {
		if old, ok := get[numbered](ch.txn, ring, eventKey(count-eventLimit)); ok {
			remove(ch.txn, ring, old)
		}
	}
}

// byWhom ends the text of an event: " by ana".
func (ch *change) byWhom() string {
	if ch.by == "" {
		return ""
	}
	return " by " + ch.by
}
