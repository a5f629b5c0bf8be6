package cutover

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/gitswarm/gitswarm/internal/migrate/cutover/mirror"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
)

// checkSpace returns an error if a disk has too little free space for the copies. Filling it would
// break applications in both Docker and gitswarm.
func (vs volumeSet) checkSpace(ctx context.Context, direction func(volume) *mirror.Copy) error {
	var usages []mirror.Space
	for _, v := range vs {
		u, err := direction(v).Space(ctx)
		if err != nil {
			return err
		}
		usages = append(usages, u)
	}
	return checkFit(usages)
}

// minHeadroom is the space that must remain free after a copy, in bytes. For a smaller copy, the
// headroom is only the size of the copy. For a very large copy, it is 5% of the size.
const minHeadroom = 256 << 20

func checkFit(usages []mirror.Space) error {
	needs := map[uint64]int64{}
	for _, u := range usages {
		needs[u.Disk] += u.Need
	}
	for _, u := range usages {
		need := needs[u.Disk]
		if need += max(need/20, min(need, minHeadroom)); u.Free < need {
			return fmt.Errorf("not enough disk space: %s has %s free, but copying the stack's volumes needs %s; free up space there", u.Dir, bytesize.Text(u.Free), bytesize.Text(need))
		}
	}
	return nil
}

// discardIfFull deletes the copies if the migration failed on a full disk, because running
// applications need the space. After any other failure the copies are kept. The next attempt
// resumes from them, and they may be the only data left.
func (vs volumeSet) discardIfFull(failure error, direction func(volume) *mirror.Copy) error {
	if !errors.Is(failure, syscall.ENOSPC) && !errors.Is(failure, syscall.EDQUOT) {
		return failure
	}
	if err := vs.discard(direction); err != nil {
		return fmt.Errorf("%w; %w", failure, err)
	}
	return failure
}

func (vs volumeSet) discard(direction func(volume) *mirror.Copy) (errs error) {
	for _, v := range vs {
		if err := direction(v).Discard(); err != nil {
			errs = errors.Join(errs, fmt.Errorf("delete the copy of volume %s: %w", v.name, err))
		}
		if v.dockerDir != "" {
			_ = os.Remove(v.dockerDir + ".new") // succeeds only if empty
		}
	}
	return errs
}
