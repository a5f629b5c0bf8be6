package manager

import (
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestDownDeletesOnlyVolumesThatTheProjectDeclaredAndCreated(t *testing.T) {
	s := siteWithSettings(t)
	s.reportVolumes("n1", swarm.VolumeReport{Copies: []swarm.VolumeCopy{
		{ID: "app/elsewhere", Project: "/other/app"}, {ID: "app/mine", Project: "/home/app"}, {ID: "app/undeclared", Project: "/home/app"},
	}})
	view := s.config.Store.View()
	for _, test := range []struct {
		request control.DownRequest
		want    []swarm.VolumeID
	}{
		{control.DownRequest{HostDir: "/home/app", Declared: []string{"elsewhere", "mine"}}, []swarm.VolumeID{"app/mine"}},
		{control.DownRequest{HostDir: "/home/app", Declared: []string{}}, nil},
		{control.DownRequest{}, []swarm.VolumeID{"app/elsewhere", "app/mine", "app/undeclared"}}, // only -p NAME
	} {
		volumes, kept := s.manager.deletable(t.Context(), view, volumesOnDisk(view, "app"), test.request)
		var got []swarm.VolumeID
		for _, volume := range volumes {
			got = append(got, volume.ID)
		}
		if !slices.Equal(got, test.want) || len(got)+len(kept) != 3 {
			t.Errorf("%+v deletes %v and keeps %q, want it to delete %v", test.request, got, kept, test.want)
		}
	}
}

func TestDownDeletesTheAnonymousVolumesOfTheProjectsServices(t *testing.T) {
	s := siteWithSettings(t)
	s.reportVolumes("n1", swarm.VolumeReport{Copies: []swarm.VolumeCopy{
		{ID: "app/db"}, {ID: "app/db.var-lib-mysql"}, {ID: "app/db.var-lib-mysql.2"}, {ID: "app/other.data"},
	}})
	view := s.config.Store.View()
	volumes, kept := s.manager.deletable(t.Context(), view, volumesOnDisk(view, "app"), control.DownRequest{Declared: []string{"db.*"}})
	if len(volumes) != 2 || volumes[0].ID != "app/db.var-lib-mysql" || volumes[1].ID != "app/db.var-lib-mysql.2" {
		t.Errorf("deletes %v and keeps %q, want it to delete the volumes of both replicas of db", volumes, kept)
	}
}
