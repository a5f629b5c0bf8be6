package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/gitswarm/gitswarm/internal/backuppolicy"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/manager/internal/joint"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// ErrNoNode means that no node can run a service with its restored volume.
var ErrNoNode = errors.New("no node can run the service")

// restoreJob is a restore together with everything that is needed to stage it. It exists only on
// the leader that began the restore.
type restoreJob struct {
	swarm.Restore
	from    copies.Copy
	backup  swarm.Backup  // see asBackup
	service swarm.Service // its Backup has the commands for this backup
	exits   bool          // the service is a job, so its program must not run
	boot    string        // swarm.NodeDescription.Instance of its node at the start

	loginWorks bool // see testLogin

	directories []string      // set if only these are restored, because other replicas share the copy
	next        []restoreStep // the further restores that the request asks for
	upload      io.ReadCloser // the file that takes the place of a backup

	copiesSeed bool // its files are those of the recipe's seed, or none if Staging.Seed is empty
	recipe     recipe
	unused     bool        // no service has run on the volume, so none has to stop or start
	ended      func(error) // if set, receives the result of its staging
}

// planFrom checks a request, and decides which of the source's copies to restore where.
func (t *term) planFrom(ctx context.Context, view *store.View, request control.RestoreRequest, list copies.List) (job restoreJob, err error) {
	if err := checkIdle(view, request.Volume); err != nil {
		return job, err
	}
	l, err := t.layoutOf(ctx, view, request.Volume)
	if err != nil {
		return job, err
	}
	request.AnyCopy = request.AnyCopy && t.Store.Speaks(swarm.ChangeLevel)
	steps, err := t.planSteps(ctx, view, l, chooser{view, request, list})
	if isNone(err) && len(list) == len(list.OfKind(copies.Live, copies.Seed)) && len(view.Backups()) > 0 {
		err = fmt.Errorf("%w, and pass --from if they are listed under another name", err)
	}
	if err != nil {
		return job, err
	}
	from := steps[0].from
	if from.Kind == copies.Seed {
		return job, errors.New("a seed may be masked, so it cannot be restored; to fill another environment, pass --from")
	}
	if to := holderOfVolume(view, request.Volume); from.Volume != request.Volume && holderOfVolume(view, from.Volume) != to {
		var refusal string
		if request.Mask, refusal, err = t.release(ctx, view, from.Volume, to); err != nil || refusal != "" {
			return job, cmp.Or(err, errors.New(refusal))
		}
	}
	if request.Mask {
		return t.planMasked(ctx, view, l, request, steps)
	}
	if l.usesInPlace(request, steps[0], list) {
		job, err = t.planUndo(ctx, view, from)
		if asItIs := err == nil && (request.SkipVerify || !t.loginMayDiffer(ctx, view, job)); asItIs || len(l.services) == 0 {
			job.next, job.Staging.SkipPreStart = steps[1:], request.SkipPreStart
			return job, err
		}
	}
	job, err = t.planStaged(ctx, view, l, request, steps)
	if selects := request.Copy != "" && from.Kind != copies.Backup && request.Node == from.Node; selects && errors.Is(err, ErrNoNode) {
		request.Node = "" // it only said which copy is meant
		return t.planStaged(ctx, view, l, request, steps)
	}
	return job, err
}

// planMasked is planStaged for a backup that passes through its mask.
func (t *term) planMasked(ctx context.Context, view *store.View, l layout, request control.RestoreRequest, steps []restoreStep) (restoreJob, error) {
	from := steps[0].from
	if from.Volume == request.Volume {
		return restoreJob{}, errors.New("masking would destroy the volume's own data; name another volume with --from")
	}
	if from.Kind == copies.Window {
		return restoreJob{}, errors.New("a continuous backup cannot be masked; leave out the time, and name a dump from `gitswarm backup ls`")
	}
	r, err := t.maskingRecipe(ctx, view, from)
	if err != nil {
		return restoreJob{}, err
	}
	steps[0].from = r.seed()
	job, err := t.planStaged(ctx, view, l, request, steps)
	job.from, job.recipe = from, r
	return job, err
}

// planStaged returns the restore that reads the copy of the first step into a staged copy.
func (t *term) planStaged(ctx context.Context, view *store.View, l layout, request control.RestoreRequest, steps []restoreStep) (job restoreJob, err error) {
	volume, source, from := request.Volume, cmp.Or(request.From, request.Volume), steps[0].from
	backup := asBackup(from)
	s, err := t.restoreTarget(ctx, view, volume, backup)
	if err != nil {
		return job, err
	}
	if record, _ := view.Stack(s.service.Stack()); record.Preview != nil && source != volume && !request.AllowPreview {
		return job, fmt.Errorf("stack %s is a preview, so the code of a pull request could read the data of %s; to restore it anyway, pass --allow-preview", record.Name, source.Shown())
	}
	if job, err = t.newJob(ctx, view, s, backup); err != nil {
		return job, err
	}
	if err := t.readFrom(view, &job, from, request.Point); err != nil {
		return job, err
	}
	job.Slots, job.next, job.Staging.OnlyIfLost, job.Staging.SkipPreStart = steps[0].slots, steps[1:], request.OnlyIfLost, request.SkipPreStart
	job.Staging.SkipVerify = job.Staging.SkipVerify || request.SkipVerify
	if source != volume {
		job.Staging.Source = source
	}
	// A preview's commit may add a volume to a service that runs.
	if isNew := job.copiesSeed && request.AllowPreview && !hasRecord(view, volume); !isNew {
		if job.Node, err = t.currentNode(view, job.Restore); err != nil {
			return job, err
		}
	}
	if job.To = request.Node; job.To == "" && nodeReady(view, job.Node) {
		job.To = job.Node
	}
	if job.Slots == "" {
		err = t.place(ctx, view, &job)
	} else {
		err = t.placeSlots(ctx, view, l, &job)
	}
	if err != nil {
		return job, err
	}
	job.Node = cmp.Or(job.Node, job.To)
	if job.directories != nil { // the copy keeps its identity
		backup = swarm.Backup{Stamp: recordOn(view, volume, job.To).Stamp}
	} else if from.ID == copies.File {
		backup = swarm.Backup{Stamp: recordOn(view, volume, job.Node).Stamp}
	}
	stampStaged(view, &job.Restore, backup)
	return job, t.checkRestoreCanBegin(ctx, view, job.Restore)
}

// planDrill decides where to run a drill of a backup.
func (t *term) planDrill(ctx context.Context, view *store.View, s target, backup swarm.Backup) (restoreJob, error) {
	if isRestoring(view, s.volume) || isDrilling(view, s.volume) {
		return restoreJob{}, errors.New("a restore or restore drill of the volume is in progress; see `gitswarm status`")
	}
	job, err := t.newDrill(ctx, view, s, backup)
	if window, is := copiesOf(view, s.volume).OfKind(copies.Window).Named(backup.ID, "").Newest(); is && err == nil {
		err = t.readFrom(view, &job, window, control.Point{})
	}
	if err != nil {
		return job, err
	}
	return job, t.place(ctx, view, &job)
}

// newDrill returns a drill that prefers the volume's node, and is not placed yet.
func (t *term) newDrill(ctx context.Context, view *store.View, s target, backup swarm.Backup) (restoreJob, error) {
	job, err := t.newJob(ctx, view, s, backup)
	if err != nil {
		return job, err
	}
	job.Staging.Drill = true
	kept, _ := placement.VolumesNamed(view, s.volume)
	if backup.Slots != "" || volumeslots.Recorded(kept) != "" {
		job.Slots = volumeslots.OfBackup(backup, recordsOf(view, s.volume))
	}
	if len(kept) > 0 {
		job.Node = cmp.Or(layout{copies: kept}.copyOf(job.Slots.First()).Node, kept[0].Node)
	}
	return job, nil
}

// newJob returns a restore of backup into the volume of s that has no node yet.
func (t *term) newJob(ctx context.Context, view *store.View, s target, backup swarm.Backup) (job restoreJob, err error) {
	if t.tasks() == nil || !t.Store.Speaks(swarm.RecoveryLevel) {
		return job, errors.New("some managers run an older build; run `gitswarm cluster upgrade`, or `gitswarm node rm` for managers that no longer exist")
	}
	if !s.mounted {
		return job, fmt.Errorf("service %s does not use a node-local volume, so there is no place for a second copy; get the backup with `gitswarm backup download %s -o FILE` and restore it manually", s.service, view.VolumeName(backup.Volume).Shown())
	}
	policy, err := policyFor(s, backup)
	if err != nil {
		return job, err
	}
	record, _ := view.Stack(s.service.Stack())
	stack, err := t.mountingRevision(ctx, record, s.volume)
	if err != nil {
		return job, err
	}
	now := t.Store.Now()
	job = restoreJob{backup: backup, service: s.spec, exits: s.spec.Mode.Job() || s.spec.Schedule.Line != "" || stack.Awaits(s.spec.Name)}
	job.service.Backup = &policy
	job.Restore = swarm.Restore{
		Volume: s.volume, ID: nextFreeID(view, s.volume, now), Backup: backup.ID, Service: s.service,
		Phase: swarm.RestorePreparing, Since: now, Staging: swarm.Staging{Began: now},
	}
	if t.Store.Speaks(swarm.EpochLevel) {
		job.Staging.Image = imageOf(s.spec)
	}
	// A member cannot become healthy while its peers cannot reach it. The files are checked against their digest.
	job.Staging.SkipVerify = backup.Files && s.spec.Quorum != "" && len(policy.Verify.Command) == 0
	return job, nil
}

// policyFor returns the policy of s with the restore command that suits the backup. The policy may
// have changed since the backup was made.
func policyFor(s target, backup swarm.Backup) (swarm.BackupPolicy, error) {
	policy := s.policy
	switch {
	case backup.Files:
	case backup.Volume != s.volume && !loads(policy.Type, backup.Type):
		return policy, fmt.Errorf("backup %s of %s is a %s dump, which the %s database of %s cannot load; check --from", backup.ID, backup.Volume.Shown(), backup.Type, policy.Type, s.service)
	case backup.Type != "":
		policy.Type, policy.Restore = backup.Type, dbdump.Resolve(swarm.BackupPolicy{Type: backup.Type}).Restore
	case policy.Type != "":
		return policy, fmt.Errorf("backup %s was made by a custom command, which type: %s cannot restore; put command: and restore: back in x-gitswarm.backup of %s", backup.ID, policy.Type, s.service)
	case len(policy.Restore) == 0:
		return policy, fmt.Errorf("service %s has no restore command; add restore: next to command: in its x-gitswarm.backup, with a command that reads the backup from standard input", s.service)
	}
	return policy, nil
}

// loads reports whether a database may be able to load a dump. An empty type is unknown.
func loads(database, dump swarm.DatabaseType) bool {
	mysql := func(t swarm.DatabaseType) bool { return t == swarm.MySQL || t == swarm.MariaDB }
	return database == "" || dump == "" || database == dump || mysql(database) && mysql(dump)
}

// restoreTarget returns the service that restores a volume. If no service backs the volume up, as
// in a staging stack, it is one that mounts the volume, with the policy that made the backup.
func (t *term) restoreTarget(ctx context.Context, view *store.View, volume swarm.VolumeID, backup swarm.Backup) (target, error) {
	s, unconfigured := t.target(ctx, view, volume)
	if unconfigured == nil {
		return s, nil
	}
	name, users, err := t.mountingStack(ctx, view, volume)
	at := slices.IndexFunc(users, func(s swarm.Service) bool {
		return len(users) == 1 || s.Name == backup.Service.Name()
	})
	if at < 0 && (backup.Files || backup.Type != "") && len(users) > 0 { // only a custom dump needs a particular service
		main := backuppolicy.MainUser(name, users, volume)
		at = slices.IndexFunc(users, func(s swarm.Service) bool { return s.Name == main.Name })
	}
	switch {
	case err != nil:
		return s, err
	case len(users) == 0 && volume.Shown() == string(volume):
		return s, fmt.Errorf("no service of stack %s mounts the volume; see `gitswarm volume ls`", name)
	case at < 0:
		return s, unconfigured
	}
	source, _ := t.target(ctx, view, backup.Volume) // only a custom dump needs a policy, which policyFor checks
	source.policy.Verify = swarm.DrillPolicy{}
	if own := users[at].Backup; own != nil && swarm.NewVolumeID(name, own.Volume) == volume { // of a waiting rollout
		source.policy = dbdump.Resolve(*own)
	}
	return target{volume: volume, service: swarm.NewServiceID(name, users[at].Name), policy: source.policy, mounted: true, spec: users[at]}, nil
}

// mountingStack returns the owner of a volume, and its services that mount it. If there are none, it returns
// a stack that writes the volume as an external one, as after the move of a database.
func (t *term) mountingStack(ctx context.Context, view *store.View, volume swarm.VolumeID) (swarm.StackName, []swarm.Service, error) {
	owner := view.VolumeOwner(volume)
	if users, err := t.mountingServices(ctx, view, owner, volume); len(users) > 0 || err != nil {
		return owner, users, err
	}
	for record := range view.EachStack() {
		users, err := t.mountingServices(ctx, view, record.Name, volume)
		writes := func(m swarm.Mount) bool { return m.WrittenData(record.Name) == string(volume) }
		users = slices.DeleteFunc(users, func(s swarm.Service) bool {
			replicated := s.Quorum != "" || s.Replicas > 1 // slots and budgets are known only for the owner
			return replicated || !slices.ContainsFunc(s.Task.Mounts, writes)
		})
		if record.Preview == nil && (len(users) > 0 || err != nil) {
			return record.Name, users, err
		}
	}
	return owner, nil, nil
}

// mountingServices returns the services of a stack that mount a volume.
func (t *term) mountingServices(ctx context.Context, view *store.View, name swarm.StackName, volume swarm.VolumeID) ([]swarm.Service, error) {
	record, found := view.Stack(name)
	if !found || record.Removing || joint.Vacates(record) {
		return nil, nil
	}
	stack, err := t.mountingRevision(ctx, record, volume)
	if stack == nil {
		return nil, err
	}
	var users []swarm.Service
	for _, s := range stack.WithoutPreStart().Services {
		if s.Task.MountsVolume(name, volume) {
			users = append(users, s.ReplicaWith(name, volume))
		}
	}
	return users, nil
}

// mountingRevision returns the content that a stack should run. If that does not mount the volume, it
// returns that of a waiting rollout, which may need the volume's data before it can begin.
func (t *term) mountingRevision(ctx context.Context, record swarm.StackRecord, volume swarm.VolumeID) (*swarm.Stack, error) {
	mounts := func(s swarm.Service) bool { return s.Task.MountsVolume(record.Name, volume) }
	stack, err := t.contents(ctx, status.Target(record).Content)
	if stack == nil || record.Rollout.Phase != swarm.PhaseWaiting || slices.ContainsFunc(stack.Services, mounts) {
		return stack, err
	}
	return t.contents(ctx, record.Rollout.To.Content)
}

// checkIdle returns an error if volume is being restored.
func checkIdle(view *store.View, volume swarm.VolumeID) error {
	r, restoring := view.Restoring(volume)
	if !restoring {
		return nil
	}
	if !r.Staged() && r.Phase == swarm.RestoreReturning && !nodeReady(view, r.Node) {
		return fmt.Errorf("node %[1]s is unreachable and holds the volume's data from before a failed restore; start the node, or run `gitswarm node rm %[1]s` if it is permanently lost", hostname(view, r.Node))
	}
	return fmt.Errorf("a restore of the volume is in progress; wait for it, or run `gitswarm volume restore %s --cancel`", view.VolumeName(volume).Shown())
}

// currentNode returns the node that has the data which a restore replaces, even if it is lost, or "" if
// that data has no record.
func (t *term) currentNode(view *store.View, r swarm.Restore) (swarm.NodeID, error) {
	kept, _ := placement.VolumesNamed(view, r.Volume)
	kept = ownership.ReplacedBy(r, kept)
	reachable := slices.ContainsFunc(kept, func(v swarm.KeptVolume) bool { return nodeReady(view, v.Node) })
	running := func(task swarm.Task) bool {
		return task.Service == r.Service && !task.ForRestore() && concerns(r, task) && task.Status.State.Live() && nodeReady(view, task.Node)
	}
	tasks := view.Tasks(r.Service.Stack())
	switch at := slices.IndexFunc(tasks, running); {
	case len(kept) == 0 && at >= 0 && hostdir.IsVolume(r.Volume): // a directory has no record while it is empty
		return tasks[at].Node, nil
	case len(kept) == 0 && at >= 0:
		return "", fmt.Errorf("service %s is running, but no node has a volume with that name; see `gitswarm volume ls`", r.Service)
	case len(kept) == 0:
		return "", nil
	case len(kept) > 1 && reachable:
		return "", fmt.Errorf("%d nodes have a volume with that name; scale its service to one replica, then delete each volume "+
			"that `gitswarm volume ls` shows without replicas: gitswarm volume rm %s --node NODE", len(kept), view.VolumeName(r.Volume).Shown())
	case slices.ContainsFunc(kept, func(v swarm.KeptVolume) bool { return view.HoldOn(v).Operation == ownership.Move }):
		return "", errors.New("the volume is being moved to another node; run `gitswarm volume ls` to see the progress")
	case reachable:
		return kept[0].Node, t.checkNoJobs(view, r.Volume, kept[0].Node)
	}
	return kept[0].Node, nil
}

// concerns reports whether a restore replaces the data of a task's slot.
func concerns(r swarm.Restore, task swarm.Task) bool { return r.Slots == "" || r.Slots.Has(task.Slot) }

// place sets the node of a job, or checks the one that it has.
func (t *term) place(ctx context.Context, view *store.View, job *restoreJob) (err error) {
	if node, _ := view.Node(job.To); job.To != "" && node.Description.Level < swarm.RecoveryLevel {
		return fmt.Errorf("node %s runs an older build; run `gitswarm cluster upgrade`", hostname(view, job.To))
	}
	if job.To, err = t.tasks().PlaceRestore(ctx, job.Restore, job.service); err != nil {
		return fmt.Errorf("%w %s: %w", ErrNoNode, job.Service, err)
	}
	return nil
}

// stampStaged sets the stamp that the volume gets at the switch. Its generation is higher than that
// of any copy that a node may have. Data from another volume does not bring its identity along.
func stampStaged(view *store.View, r *swarm.Restore, backup swarm.Backup) {
	replaced := ownership.ReplacedBy(*r, view.CopiesOf(r.Volume))
	var records, staying []swarm.KeptVolume
	for _, v := range recordsOf(view, r.Volume) {
		if v.Current() && v.Node != r.To && (!slices.Contains(replaced, v) || ownership.Remaining(*r, v) != "") {
			staying = append(staying, v)
		} else {
			records = append(records, v)
		}
	}
	if r.Staging.Source != "" {
		backup = swarm.Backup{Stamp: recordOn(view, r.Volume, r.Node).Stamp}
	}
	stampRestore(r, backup, records)
	for _, v := range staying { // the restored copy must not supersede those of other replicas
		if v.Stamp.UID == r.After.UID {
			r.After.UID = newUID()
		}
		if v.Stamp.UID == r.After.Replaces {
			r.After.Replaces = ""
		}
	}
	r.After.Created = cmp.Or(r.After.Created, recordOn(view, r.Volume, r.Node).Created, r.Staging.Began)
	for _, node := range view.Nodes() {
		disk, _ := node.Description.Volumes.Find(r.Volume)
		r.After.Generation = max(r.After.Generation, disk.Stamp.Generation)
	}
	for _, earlier := range view.Restores() {
		if earlier.Volume == r.Volume && earlier.Staging.Failure != "" { // it may have been given up during its switch
			r.After.Generation = max(r.After.Generation, earlier.After.Generation)
		}
	}
	r.After = r.After.Next(r.Staging.Began)
	r.After.Epoch = view.NextStampEpoch(r.Volume, r.After.Epoch)
}
