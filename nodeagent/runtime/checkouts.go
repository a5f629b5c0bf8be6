package runtime

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/nodeagent/internal/checkout"
	"github.com/gitswarm/gitswarm/nodeagent/internal/unwritten"
	"github.com/gitswarm/gitswarm/swarm"
)

// A path of the repository that containers may write to is a checkout: a plain copy, which the node's containers
// of one revision share. The first checkout that is written becomes the volume, by a rename that they do not
// notice. From then on containers mount the volume, and git's changes are applied to it when they start. What
// is still written to another checkout is merged into the volume when its last container has ended.

const (
	// checkoutsDir is below the volumes directory, and has STACK/VOLUME/ID for each checkout.
	checkoutsDir = ".checkouts"
	// claimsFile is in a container's directory, and lists its claims.
	claimsFile = "checkouts.json"
)

// A claim is a container's mount of a path of the repository.
type claim struct {
	Volume   swarm.VolumeID `json:"volume"`
	Checkout string         `json:"checkout,omitempty"` // its ID; empty if the volume existed
	Target   string         `json:"target"`
	Part     checkout.Part  `json:"part"`

	MountPoints []string `json:"mount_points,omitempty"` // of the container's other mounts, relative to the volume

	Layer *privateLayer `json:"layer,omitempty"` // set if the container has neither a checkout nor the volume
}

func (p paths) claimsOf(cid string) ([]claim, error) { return p.claimsIn(cid, claimsFile) }

func (p paths) claimsIn(cid, file string) (claims []claim, err error) {
	_, err = atomicfile.ReadJSON(filepath.Join(p.dir(cid), file), &claims)
	return claims, err
}

func (p paths) writeClaims(cid string, claims []claim) error {
	return atomicfile.WriteJSON(filepath.Join(p.dir(cid), claimsFile), claims, atomicfile.Options{})
}

func (p paths) volumeDirOf(id swarm.VolumeID) string {
	return p.implicitDir(swarm.Mount{Source: string(id)})
}

func (p paths) checkoutsOf(id swarm.VolumeID) string {
	name, _ := volumeDir(id) // claimCheckout has checked it
	return filepath.Join(p.config.Dir, "volumes", checkoutsDir, name)
}

// dirOf returns the checkout or the volume that has a claim's files.
func (p paths) dirOf(c claim) (dir string, isVolume bool) {
	if dir := filepath.Join(p.checkoutsOf(c.Volume), c.Checkout); c.Checkout != "" && pathExists(dir) {
		return dir, false
	}
	return p.volumeDirOf(c.Volume), true
}

func (p paths) hasVolume(id swarm.VolumeID) bool {
	return pathExists(filepath.Join(p.volumeDirOf(id), dataDir))
}

func (v *volumeStore) lockRepositoryVolume(id swarm.VolumeID) (unlock func()) {
	return v.lockVolume(filepath.Join(v.volumeDirOf(id), dataDir))
}

// A user is a container with a claim.
type user struct {
	claim
	Observed // zero while the container is being created
	cid      string
}

func (u user) live() bool { return u.State != StateExited }

// usersOf returns the claims on a volume, those of the containers that started last first.
func (v *volumeStore) usersOf(ctx context.Context, id swarm.VolumeID) ([]user, error) {
	return v.usersIn(ctx, claimsFile, func(c claim) bool { return c.Volume == id })
}

// usersIn is usersOf for the matching claims in a file of each container's directory.
func (v *volumeStore) usersIn(ctx context.Context, name string, matches func(claim) bool) (users []user, err error) {
	files, err := filepath.Glob(filepath.Join(v.dir("*"), name))
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		cid := filepath.Base(filepath.Dir(file))
		claims, err := v.claimsIn(cid, name)
		if err != nil {
			return nil, err
		}
		for _, c := range claims {
			if matches(c) {
				users = append(users, user{claim: c, cid: cid})
			}
		}
	}
	if len(users) == 0 {
		return nil, nil
	}
	all, err := v.list(ctx)
	if err != nil {
		return nil, err
	}
	observed := make(map[string]Observed, len(all))
	for _, o := range all {
		observed[containerID(o.ID)] = o
	}
	for i, u := range users {
		users[i].Observed = observed[u.cid]
	}
	slices.SortStableFunc(users, func(a, b user) int { return b.Started.Compare(a.Started) })
	return users, nil
}

// mountPointsOf returns where the live users of a checkout or a volume have other mounts.
func (p paths) mountPointsOf(users []user, dir string) (names []string) {
	for _, u := range users {
		if own, _ := p.dirOf(u.claim); u.live() && own == dir {
			names = append(names, u.MountPoints...)
		}
	}
	return names
}

// claimCheckout gives a new container the volume or a checkout of a mount, and calls pin with its data
// directory before anything can rename it.
func (v *volumeStore) claimCheckout(ctx context.Context, cid string, c claim, pin func(data string) error) error {
	if _, err := volumeDir(c.Volume); err != nil {
		return err
	}
	defer v.lockRepositoryVolume(c.Volume)()
	users, err := v.usersOf(ctx, c.Volume)
	if err == nil {
		err = v.settle(ctx, c.Volume, users)
	}
	if err == nil && !v.hasVolume(c.Volume) {
		c.Checkout, err = v.checkoutFor(c, users)
	}
	if err != nil {
		return err
	}
	claims, err := v.claimsOf(cid)
	if err == nil {
		err = v.writeClaims(cid, append(claims, c))
	}
	if err != nil {
		return err
	}
	dir, isVolume := v.dirOf(c)
	// A volume is updated when the container starts, because the old one may run until then.
	if !isVolume || !checkout.IsReadyFor(dir, c.Part, c.MountPoints) {
		if _, err := checkout.Update(dir, c.Part, v.mountPointsOf(users, dir)); err != nil {
			return err
		}
	}
	if err := unwritten.AllowMountPoints(dir, c.MountPoints); err != nil {
		return err
	}
	return pin(filepath.Join(dir, dataDir))
}

// checkoutFor finds a checkout of the claim's revision, or creates one and removes those that are idle.
func (v *volumeStore) checkoutFor(c claim, users []user) (id string, err error) {
	home := v.checkoutsOf(c.Volume)
	entries, _ := os.ReadDir(home) // the first container finds none
	for _, entry := range entries {
		if fits, err := checkout.Fits(filepath.Join(home, entry.Name()), c.Part); err != nil || fits {
			return entry.Name(), err
		}
	}
	v.removeCheckouts(c.Volume, users, user.live)
	if err := os.MkdirAll(filepath.Join(home, ".."), 0o700); err != nil {
		return "", err
	}
	id = chance()
	if err := checkout.Create(filepath.Join(home, id)); err != nil {
		return "", errors.Join(err, os.RemoveAll(filepath.Join(home, id)))
	}
	return id, nil
}

// removeCheckouts removes the unwritten checkouts that no user needs.
func (v *volumeStore) removeCheckouts(id swarm.VolumeID, users []user, needs func(user) bool) {
	home := v.checkoutsOf(id)
	entries, _ := os.ReadDir(home) // there may be none
	for _, entry := range entries {
		dir := filepath.Join(home, entry.Name())
		if !slices.ContainsFunc(users, func(u user) bool { return u.Checkout == entry.Name() && needs(u) }) && !isWritten(dir) {
			v.discardCheckout(dir)
		}
	}
	if os.Remove(home) == nil {
		_ = os.Remove(filepath.Dir(home)) // it fails while the stack has other checkouts
	}
}

// isWritten reports whether a checkout has data. One whose creation was interrupted has none.
func isWritten(dir string) bool { return checkout.HasGitFiles(dir) && !unwritten.Is(dir) }

// discardCheckout renames a checkout first, because one that is half removed would count as written.
func (v *volumeStore) discardCheckout(dir string) {
	if v.watcher != nil {
		v.watcher.Forget(dir)
	}
	trash := filepath.Join(v.incoming(), chance())
	if err := errors.Join(os.MkdirAll(v.incoming(), 0o700), os.Rename(dir, trash), os.RemoveAll(trash)); err != nil {
		v.log.Warn("failed to remove a copy of files from git", "dir", dir, "err", err)
	}
}

// settle moves what has been written to a volume's checkouts and private layers into the volume, as far as their
// containers allow. The caller must hold the volume's lock.
func (v *volumeStore) settle(ctx context.Context, id swarm.VolumeID, users []user) error {
	if _, err := v.settleJournals(ctx, func(c claim) bool { return c.Volume == id }); err != nil {
		return err
	}
	home, volume := v.checkoutsOf(id), v.volumeDirOf(id)
	entries, err := os.ReadDir(home)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, entry := range entries {
		dir := filepath.Join(home, entry.Name())
		switch inUse := slices.ContainsFunc(users, func(u user) bool { return u.Checkout == entry.Name() && u.live() }); {
		case !isWritten(dir):
		case !v.hasVolume(id):
			if err := moveDir(dir, volume, 0o711); err != nil {
				return err
			}
			v.log.Info("a container has written to files from git, which are now a volume", "volume", id)
			v.noteFirstWrite(dir)
		case !inUse:
			if err := checkout.Merge(dir, volume); err != nil {
				return err
			}
			v.discardCheckout(dir)
		}
	}
	for _, u := range users {
		if u.Layer != nil {
			if err := v.carryOver(u); err != nil {
				return fmt.Errorf("keep the files that %s has written: %w", u.ID, err)
			}
		}
	}
	return nil
}

// withClaims calls visit with each of a container's claims, when its volume is locked and settled.
func (v *volumeStore) withClaims(ctx context.Context, cid string, visit func(claim, []user) error) error {
	claims, err := v.claimsOf(cid)
	for _, c := range claims {
		unlock := v.lockRepositoryVolume(c.Volume)
		users, failed := v.usersOf(ctx, c.Volume)
		if failed == nil {
			failed = errors.Join(v.settle(ctx, c.Volume, users), visit(c, users))
		}
		unlock()
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("volume %s: %w", c.Volume, failed))
		}
	}
	return err
}

// examineCheckouts is ExamineVolumes for the paths of the repository.
func (v *volumeStore) examineCheckouts(ctx context.Context, id swarm.TaskID, implicit []swarm.Mount, files []swarm.File) (writes swarm.Writes, err error) {
	cid := containerID(id)
	if err := v.claimPrivateLayers(ctx, id, implicit, files); err != nil {
		return writes, err
	}
	claims, err := v.claimsOf(cid)
	unsettled := func(c claim) bool {
		dir, isVolume := v.dirOf(c)
		return c.Layer != nil || !isVolume && isWritten(dir)
	}
	if slices.ContainsFunc(claims, unsettled) {
		err = errors.Join(v.withClaims(ctx, cid, func(claim, []user) error { return nil }), err)
		claims, _ = v.claimsOf(cid) // it has just been read
	}
	for _, c := range claims {
		dir, isVolume := v.dirOf(c)
		exists, written := v.hasVolume(c.Volume), isVolume
		if c.Layer != nil {
			written, writes.Predates = len(c.Layer.Carried) > 0, writes.Predates || c.Layer.Predates
		} else if !isVolume {
			if written = isWritten(dir); !written && v.watcher != nil {
				v.watcher.Watch(dir)
			}
		}
		writes.Separate = writes.Separate || exists && (!isVolume || c.Layer != nil)
		for i, m := range implicit {
			if m.Repository && m.Source == string(c.Volume) && exists && written {
				writes.Written |= 1 << i
			}
		}
	}
	return writes, err
}

// lacksVolume reports whether a volume has appeared since a container was created on a checkout.
func (v *volumeStore) lacksVolume(ctx context.Context, cid string) (lacks bool, err error) {
	err = v.withClaims(ctx, cid, func(c claim, _ []user) error {
		_, isVolume := v.dirOf(c)
		lacks = lacks || !isVolume && v.hasVolume(c.Volume)
		return nil
	})
	return lacks, err
}

// updateCheckouts gives a container's volumes the files of its revision.
func (v *volumeStore) updateCheckouts(ctx context.Context, id swarm.TaskID) error {
	err := v.withClaims(ctx, containerID(id), func(c claim, users []user) error { return v.updateCheckout(id, c, users) })
	if err != nil {
		return environmentError("update the files from git: %w", err)
	}
	return nil
}

func (v *volumeStore) updateCheckout(id swarm.TaskID, c claim, users []user) error {
	dir, isVolume := v.dirOf(c)
	if c.Layer != nil || isVolume && !v.hasVolume(c.Volume) {
		return nil
	}
	conflicts, err := checkout.Update(dir, c.Part, v.mountPointsOf(users, dir))
	var hidden []hiddenFile
	for _, name := range conflicts.Kept {
		hidden = append(hidden, hiddenFile{Volume: dir, Name: name, Which: swarm.HiddenGit})
	}
	for _, name := range conflicts.Replaced {
		hidden = append(hidden, hiddenFile{Volume: dir, Name: name, Which: swarm.HiddenWritten})
	}
	if isVolume {
		v.noteHiddenFiles(id, hidden)
	}
	return err
}

// revertCheckouts is like revertImageFiles for the files from git.
func (v *volumeStore) revertCheckouts(ctx context.Context, exit Exit) error {
	return v.withClaims(ctx, containerID(exit.ID), func(c claim, users []user) error {
		dir, _ := v.dirOf(c)
		newest := slices.IndexFunc(users, func(u user) bool {
			own, _ := v.dirOf(u.claim)
			return u.State == StateRunning && u.ID != exit.ID && u.Layer == nil && own == dir && u.Part.Subpath == c.Part.Subpath
		})
		if prepared := exit.Code == 0 && exit.ID.IsPreStart(); prepared || newest < 0 || !checkout.Has(dir, c.Part) {
			return nil
		}
		_, err := checkout.Update(dir, users[newest].Part, v.mountPointsOf(users, dir))
		return err
	})
}

// releaseCheckouts is called before a container's directory is removed.
func (v *volumeStore) releaseCheckouts(ctx context.Context, cid string) error {
	claims, _ := v.claimsOf(cid) // a damaged file must not keep the container; its checkouts stay
	for _, c := range claims {
		unlock := v.lockRepositoryVolume(c.Volume)
		users, err := v.usersOf(ctx, c.Volume)
		for i := range users {
			if users[i].cid == cid {
				users[i].State = StateExited
			}
		}
		if err == nil {
			err = v.settle(ctx, c.Volume, users)
			v.removeCheckouts(c.Volume, users, func(u user) bool { return u.cid != cid })
		}
		unlock()
		if err != nil && c.Layer != nil { // its files are in the container's directory
			return err
		}
		if err != nil {
			v.log.Warn("failed to move written files into their volume", "volume", c.Volume, "err", err)
		}
	}
	return nil
}
