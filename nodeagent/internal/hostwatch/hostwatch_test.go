package hostwatch

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyFilesThatNoContainerRemovedAreLost(t *testing.T) {
	for _, test := range []struct {
		name  string
		steps string // after a container has been seen running on a file
		mount Mount
		dir   string
		want  bool
	}{
		{name: "the files are there", steps: "exit"},
		{name: "the disk is not mounted", steps: "unmount", want: true},
		{name: "the mount point is empty", steps: "unmount mkdir", want: true},
		{name: "the mount point has only directories", steps: "unmount mkdir subdir", want: true},
		{name: "the disk was unmounted beneath the container", steps: "unmount mkdir look exit", want: true},
		{name: "the disk is back", steps: "unmount check mount"},
		{name: "it was emptied while no container ran", steps: "exit empty", want: true},
		{name: "the container emptied it", steps: "empty exit"},
		{name: "the container emptied it before a power failure", steps: "empty"},
		{name: "an empty spool is gone", steps: "empty exit unmount"},
		{name: "a database was wiped", steps: "empty look exit", mount: Mount{Database: true}, want: true},
		{name: "a job's output was collected", steps: "exit empty", mount: Mount{Output: true}},
		{name: "a first start was cut short", steps: "exit unmount", mount: Mount{Database: true, FirstStart: true}},
		{name: "the data was found incomplete", steps: "incomplete exit empty", mount: Mount{Database: true}},
		{name: "it was abandoned", steps: "unmount check abandon"},
		{name: "it is lost again after that", steps: "abandon look unmount", want: true},
		{name: "the managers have not heard of the task", steps: "unclaim unmount", want: true},
		{name: "the cluster has released it", steps: "unclaim successor unmount"},
		{name: "it is an entry of /tmp", dir: "tmp/cache", steps: "unmount"},
		{name: "/tmp was cleaned", dir: "tmp/app/cache", steps: "clean"},
		{name: "it is below /tmp, which was not cleaned", dir: "tmp/app/db", steps: "unmount", want: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			root := t.TempDir()
			defer func(old []string) { temporaryRoots = old }(temporaryRoots)
			temporaryRoots = []string{root + "/tmp/"}
			m := test.mount
			m.Path, m.Task, m.Claimed = filepath.Join(root, "host", test.dir), "shop/db.1.a", true
			if test.dir != "" {
				m.Path = filepath.Join(root, test.dir)
			}
			record := func() *Record { return New(filepath.Join(root, "record")) } // as after a reboot
			var lost bool
			for step := range strings.FieldsSeq("mkdir write look " + test.steps + " check") {
				var err error
				switch step {
				case "mkdir":
					err = os.MkdirAll(m.Path, 0o755)
				case "subdir":
					err = os.Mkdir(m.Path+"/sub", 0o755)
				case "write":
					err = os.WriteFile(m.Path+"/rows", nil, 0o644)
				case "empty":
					err = os.Remove(m.Path + "/rows")
				case "unmount":
					err = os.Rename(m.Path, root+"/disk")
				case "mount":
					err = os.Rename(root+"/disk", m.Path)
				case "clean":
					err = os.RemoveAll(root + "/tmp")
				case "look", "exit":
					_, err = record().Observe(t.Context(), m, step == "look")
				case "check":
					lost, err = record().Lost(t.Context(), m)
				case "incomplete":
					m.Incomplete = true
				case "abandon":
					m.Abandoned++
				case "unclaim":
					m.Claimed = false
				case "successor":
					m.Task = "shop/db.1.b"
				}
				if err != nil {
					t.Fatalf("%s: %v", step, err)
				}
			}
			if lost != test.want {
				t.Errorf("lost is %t, want %t", lost, test.want)
			}
		})
	}
}
