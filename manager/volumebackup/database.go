package volumebackup

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// unsealed returns a task spec with its secret part. In a stored stack, the command and the
// environment of a service that uses a stored or encrypted value are placeholders.
func (t *term) unsealed(ctx context.Context, spec swarm.TaskSpec) (swarm.TaskSpec, error) {
	ref, sealed := secretspec.Ref(&spec)
	if !sealed {
		return spec, nil
	}
	secret, err := t.Blobs.Get(ctx, ref)
	if err != nil {
		return spec, fmt.Errorf("read the service's secret values: %w", err)
	}
	spec.Mounts = slices.Clone(spec.Mounts)
	err = secretspec.Join(&spec, secret)
	return spec, err
}

// databaseEnv returns the variables for the built-in commands of a database type, which may be empty.
func (t *term) databaseEnv(ctx context.Context, kind swarm.DatabaseType, spec swarm.TaskSpec) ([]string, error) {
	if kind == "" {
		return nil, nil
	}
	spec, err := t.unsealed(ctx, spec)
	return dbdump.Env(kind, spec), err
}

// loginTimeout limits a test of the running service's login.
const loginTimeout = 20 * time.Second

// database returns the type of database whose data a job restores, or "".
func (job *restoreJob) database() swarm.DatabaseType {
	service := job.service
	otherVolume := func(m swarm.Mount) bool {
		return m.Named() && !m.ReadOnly && !job.restores(&m)
	}
	if slices.ContainsFunc(service.Task.Mounts, otherVolume) { // only the path tells which of them has the data
		service.Task.Mounts, service.Image.Ports = slices.DeleteFunc(slices.Clone(service.Task.Mounts), otherVolume), nil
	}
	return dbdump.Detect(service)
}

// foreign reports whether a job's data may come from another stack or cluster, which has its own names and passwords.
func (t *term) foreign(job *restoreJob) bool {
	view := t.Store.View()
	cluster, _ := view.Cluster()
	target, _ := view.BackupTarget(job.backup.Offsite.Target)
	otherCluster := target.ReadOnly && job.backup.Node == "" && !cluster.Rehearsal
	otherStack := job.Staging.Source != "" && view.VolumeOwner(job.Staging.Source) != job.Service.Stack()
	return otherCluster || otherStack || job.Staging.Copy == copies.File
}

// restoreEnv returns the variables that tell a built-in command about the restore.
func (t *term) restoreEnv(job *restoreJob) []string {
	var paths []string
	for _, mount := range job.service.Task.Mounts {
		if job.restores(&mount) {
			paths = append(paths, mount.Target)
		}
	}
	if t.foreign(job) {
		return []string{dbdump.VolumeEnv(paths), dbdump.ForeignEnv}
	}
	return []string{dbdump.VolumeEnv(paths)}
}

// testLogin notes whether the service's variables name a login that its database accepts. They may not,
// because an image applies them only to an empty volume. Without a database to ask, only a password that
// was changed since the data was in use is taken to be current.
func (t *term) testLogin(ctx context.Context, job *restoreJob) error {
	view := t.Store.View()
	switch replica, _ := newestReplica(view, job.Restore); {
	case job.database() == swarm.Redis:
	case replica.Status.State == swarm.TaskHealthy:
		limited, cancel := context.WithTimeout(ctx, loginTimeout)
		defer cancel()
		job.loginWorks = t.Nodes.Command(limited, swarm.ExecRequest{Task: replica.ID, Args: dbdump.LogIn(job.database())}, nil, io.Discard) == nil
	default:
		then, known := t.specOfData(ctx, view, *job)
		job.loginWorks = known && job.service.Quorum == "" && passwordsDiffer(then, job.service.Task)
	}
	return nil
}

// loginMayDiffer reports whether the data that an undo would rename into place may refuse the service's login,
// because its variables or secrets have changed since. Such data has to be staged, so that keepLogin sees it.
func (t *term) loginMayDiffer(ctx context.Context, view *store.View, job restoreJob) bool {
	hasAccounts := job.database() != "" && job.database() != swarm.Redis
	canAdopt := job.service.Quorum == "" && t.Store.Speaks(swarm.ChangeLevel)
	unreadable := crossesUpgrade(view, job.Volume, job.from.ID) // the service could not start on a staged copy
	if !hasAccounts || !canAdopt || unreadable || job.from.Defect == copies.Empty {
		return false
	}
	then, known := t.specOfData(ctx, view, job)
	if replica, _ := newestReplica(view, job.Restore); replica.Status.State != swarm.TaskHealthy {
		return known && passwordsDiffer(then, job.service.Task)
	}
	if !known {
		record, _ := view.Stack(job.Service.Stack())
		return len(record.History) > 0
	}
	return !maps.Equal(then.Env, job.service.Task.Env) || passwordsDiffer(then, job.service.Task)
}

// specOfData returns the spec that the job's service had when the data was in use, or false if the
// stack's history does not tell.
func (t *term) specOfData(ctx context.Context, view *store.View, job restoreJob) (swarm.TaskSpec, bool) {
	record, _ := view.Stack(job.Service.Stack())
	at := slices.IndexFunc(record.History, func(e swarm.Ended) bool {
		return e.Phase == swarm.PhaseHealthy && !e.Over.After(job.from.Taken)
	})
	if at < 0 {
		return swarm.TaskSpec{}, false
	}
	stack, err := t.contents(ctx, record.History[at].To.Content)
	if err != nil {
		return swarm.TaskSpec{}, false
	}
	then, found := stack.Service(job.service.Name)
	return then.Task, found
}

// passwordsDiffer reports whether two specs differ in a password variable, or in a file that may hold a password.
func passwordsDiffer(then, now swarm.TaskSpec) bool {
	for name, value := range now.Env {
		if strings.Contains(name, "PASSWORD") && then.Env[name] != value {
			return true
		}
	}
	return !slices.EqualFunc(then.Files, now.Files, func(a, b swarm.File) bool { return a.Content == b.Content })
}

// keepLogin adopts a stack's own files if they refuse a login that worked, as after a change of password.
func (t *term) keepLogin(ctx context.Context, job *restoreJob) error {
	if !job.loginWorks {
		return nil
	}
	unchecked := *job // its health check may need the login; see runs.RestoreSpec
	unchecked.service.Backup = &swarm.BackupPolicy{Type: job.database()}
	task, err := t.startTask(ctx, &unchecked, 0)
	if err != nil {
		return fmt.Errorf("the service did not start on the restored data: %w", err)
	}
	refused := t.command(ctx, swarm.ExecRequest{Task: task, Args: dbdump.LogIn(job.database())}, nil, io.Discard)
	if _, err := t.stopTask(ctx, task); err != nil || refused == nil {
		return err
	}
	return t.adoptFiles(ctx, job)
}

// adoptFiles gives the staged files of a database the names and passwords of the destination.
func (t *term) adoptFiles(ctx context.Context, job *restoreJob) error {
	spec, err := t.unsealed(ctx, job.service.Task)
	if err != nil {
		return environmentError{err}
	}
	findOwner, adopt := dbdump.AdoptFiles(job.database(), spec)
	if adopt == nil {
		return nil
	}
	task, err := t.startCommandHost(ctx, job)
	owner := lastLine{limit: 100}
	if err == nil {
		err = t.command(ctx, swarm.ExecRequest{Task: task, Args: findOwner, Env: t.restoreEnv(job)}, nil, &owner)
	}
	if err == nil && owner.String() != "" {
		passwords := t.initialPasswords(ctx, job, task)
		err = t.command(ctx, swarm.ExecRequest{Task: task, Args: adopt, Env: t.restoreEnv(job), User: owner.String()}, passwords, io.Discard)
	}
	if err != nil && !job.Staging.Open { // a user can still look at an open copy
		return fmt.Errorf("the files could not be given the database name and passwords of %s (--skip-verify keeps those that they have): %w", job.Service, err)
	}
	_, err = t.stopTask(ctx, task)
	return err
}

// maxPasswordsSize limits the statements that set the passwords of a service's init scripts, in bytes.
const maxPasswordsSize = 1 << 20

// initialPasswords returns the input for dbdump.AdoptFiles that gives the accounts of the service's init scripts the
// destination's passwords. Only the scripts know those, so they run on a volume that goes with its task.
func (t *term) initialPasswords(ctx context.Context, job *restoreJob, host swarm.TaskID) io.Reader {
	findScripts, export := dbdump.InitialPasswords(job.database())
	scripts, passwords := lastLine{limit: 100}, lastLine{limit: maxPasswordsSize}
	if export == nil || !t.foreign(job) || job.Staging.Open {
		return strings.NewReader("")
	}
	err := t.command(ctx, swarm.ExecRequest{Task: host, Args: findScripts}, nil, &scripts)
	if err == nil && scripts.String() != "" {
		run := *job
		run.Phase, run.service.Backup = swarm.RestoreLoading, &swarm.BackupPolicy{Type: job.database()} // see runs.RestoreSpec
		run.service.Task.Mounts = slices.Clone(run.service.Task.Mounts)
		for i := range run.service.Task.Mounts {
			if mount := &run.service.Task.Mounts[i]; job.restores(mount) {
				mount.Source = ""
			}
		}
		var task swarm.TaskID
		if task, err = t.startTask(ctx, &run, 0); err == nil {
			err = t.command(ctx, swarm.ExecRequest{Task: task, Args: export, Whole: true}, nil, &passwords)
			_, stopErr := t.stopTask(ctx, task)
			err = cmp.Or(err, stopErr)
		}
	}
	if err != nil {
		job.Staging.Warning = fmt.Sprintf("the accounts of the init scripts keep the backup's passwords, because the scripts failed: %v", err)
		return strings.NewReader("")
	}
	return bytes.NewReader(passwords.tail)
}

// expectDatabase returns an error if the service keeps a database in the volume, and the staged files
// have none. Its image would create an empty one there and pass the verification.
func (t *term) expectDatabase(ctx context.Context, job *restoreJob) error {
	spec, err := t.unsealed(ctx, job.service.Task)
	if err != nil {
		return environmentError{err}
	}
	findOwner, _ := dbdump.AdoptFiles(job.database(), spec)
	request, staged := swarm.ExecRequest{Args: findOwner, Env: t.restoreEnv(job)}, lastLine{limit: 100}
	if findOwner == nil || !t.holdsDatabase(ctx, job, request) {
		return nil // a server can have other volumes
	}
	if request.Task, err = t.startCommandHost(ctx, job); err != nil {
		return err
	}
	if err := t.command(ctx, request, nil, &staged); err != nil {
		return fmt.Errorf("look for the database in %s: %w", job.describeSource(), err)
	}
	if staged.String() == "" {
		return fmt.Errorf("%s has no database, so %s would start empty; check that it is a copy of the right volume, or pass --skip-verify",
			job.describeSource(), job.Service)
	}
	_, err = t.stopTask(ctx, request.Task)
	return err
}

// holdsDatabase reports whether the service keeps its database in the volume. A healthy replica is asked with
// findOwner. Without one, the mount's path decides.
func (t *term) holdsDatabase(ctx context.Context, job *restoreJob, findOwner swarm.ExecRequest) bool {
	replica, _ := newestReplica(t.Store.View(), job.Restore)
	if replica.Status.State != swarm.TaskHealthy {
		mounts := slices.DeleteFunc(slices.Clone(job.service.Task.Mounts), func(m swarm.Mount) bool { return !job.restores(&m) })
		return dbdump.Detect(swarm.Service{Task: swarm.TaskSpec{Mounts: mounts}}) != ""
	}
	limited, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	owner := lastLine{limit: 100}
	findOwner.Task = replica.ID
	return t.Nodes.Command(limited, findOwner, nil, &owner) == nil && owner.String() != ""
}

// dumpWarning returns what a built-in dump leaves out. The dump is better than none, so a check
// that fails does not fail it.
func (t *term) dumpWarning(ctx context.Context, kind swarm.DatabaseType, dump swarm.ExecRequest) string {
	if dump.Args = dbdump.Check(kind); dump.Args == nil || !t.Store.Speaks(swarm.EpochLevel) {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	dump.Whole = false // this output is a message, which the node redacts
	output := lastLine{limit: 1000}
	if err := t.Nodes.Command(ctx, dump, nil, &output); err != nil {
		t.Log.Warn("failed to check what a dump covers", "task", dump.Task, "err", err)
		return ""
	}
	return output.String()
}
